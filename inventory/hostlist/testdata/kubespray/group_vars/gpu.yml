node_labels:
  example.com/gpu: "true"
  example.com/driver: "550.10"
node_taints:
  - example.com/gpu=true:NoSchedule
