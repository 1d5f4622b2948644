# The IPv6 networks and the second VIP are not in their shortest form.
loadBalancer: {mode: masters, ipv6VIP: "2001:db8::0100"}
network: {ipv6: {podCIDR: "2001:db8:1:0::/56", serviceCIDR: "2001:DB8:2::/112"}}
hosts:
  - {name: cp-1, role: control-plane, address: 198.51.100.21, ipv6Address: "2001:db8::21"}
  - {name: cp-2, role: control-plane, address: 198.51.100.22, ipv6Address: "2001:db8::22"}
  - {name: cp-3, role: control-plane, address: 198.51.100.23, ipv6Address: "2001:db8::23"}
  - {name: w-1, role: worker, address: 198.51.100.31, ipv6Address: "2001:db8::31", kubeletArgs: [{name: node-ip, value: "192.0.2.31,2001:db8::31"}]}
