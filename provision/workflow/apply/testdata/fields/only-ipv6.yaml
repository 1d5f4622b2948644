# The addresses are not in their shortest form.
endpoint: {host: "2001:DB8:0::10"}
network: {podCIDR: "2001:db8:1:0::/56", serviceCIDR: "2001:DB8:2::/112"}
hosts:
  - {name: lb-1, role: load-balancer, address: "2001:db8::11"}
  - {name: lb-2, role: load-balancer, address: "2001:db8:0::12"}
  - {name: cp-1, role: control-plane, address: "2001:db8::21"}
  - {name: cp-2, role: control-plane, address: "2001:DB8:0::22"}
  - {name: cp-3, role: control-plane, address: "2001:db8::23"}
  - {name: w-1, role: worker, address: "2001:db8:0:0::31"}
