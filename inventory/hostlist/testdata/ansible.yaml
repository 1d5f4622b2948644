all:
  vars:
    ansible_user: admin
    ansible_ssh_common_args: -o ProxyJump=jump@203.0.113.1:2200
    ansible_become_password: !vault |
      $ANSIBLE_VAULT;1.1;AES256
      3132
  children:
    masters:
      hosts:
        cp-1: {ansible_host: 192.0.2.11}
        cp-2: {ansible_host: 192.0.2.12}
        cp-3: {ansible_host: 192.0.2.13, ansible_password: s3cr3t!}
    haproxy:
      hosts:
        192.0.2.[5:6]:
    workers:
      hosts:
        "010":
          ansible_host: 192.0.2.31
          node_labels: {version: 1.30, ssd: yes, rack: 007}
        no:
          ansible_host: 192.0.2.32
          ansible_user: "{{ lookup('env', 'USER') }}"
