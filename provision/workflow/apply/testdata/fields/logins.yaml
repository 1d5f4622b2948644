ssh: &login
  user: admin
  port: 2222
  identityFiles: [~/.ssh/cluster]
  agent: false
  knownHosts: [known_hosts]
  sudo: true
  sudoPasswordFile: login
  bastion:
    address: bastion.example.com
    port: 2200
    user: jump
    identityFiles: [~/.ssh/jump]
    hostKeys: &keys ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g"]
groups: [{name: far, ssh: *login}]
hosts:
  - {name: "lb-[1:2]", role: load-balancer, address: "198.51.100.[11:12]"}
  - {name: "cp-[1:3]", role: control-plane, address: "198.51.100.[21:23]", group: far}
  - {name: w-1, role: worker, address: 198.51.100.31, ssh: *login}
  - {name: w-2, role: worker, address: 198.51.100.32, ssh: {hostKeys: *keys}}
