kubernetes: {version: v1.36.3}
endpoint: {host: 198.51.100.100}
software: {source: bundle, bundle: full.tar}
pki: {directory: pki}
hosts:
  - {name: "lb-[1:2]", role: load-balancer, address: "198.51.100.[11:12]"}
  - {name: "cp-[1:3]", role: control-plane, address: "198.51.100.[21:23]"}
  - {name: w-1, role: worker, address: 198.51.100.31}
