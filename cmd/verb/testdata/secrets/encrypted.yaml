anything: ENC[AES256_GCM,data:AA]
sops:
  mac: ENC[AES256_GCM,data:AA]
