#!/bin/sh
# Prints the Secret with the application's certificate:
#   sh certificate.sh >shop-certificate.yaml
# It takes shop.crt and shop.key. If there is no key, it makes a self-signed pair for a trial.
set -eu
[ -e shop.key ] || openssl req -x509 -newkey rsa:2048 -nodes -days 90 -keyout shop.key -out shop.crt \
	-subj /CN=shop.example.com -addext subjectAltName=DNS:shop.example.com
certificate=$(openssl base64 -A -in shop.crt)
key=$(openssl base64 -A -in shop.key)
cat <<END
apiVersion: v1
kind: Secret
metadata: {name: shop-certificate}
type: kubernetes.io/tls
data:
  tls.crt: $certificate
  tls.key: $key
END
