# shellcheck shell=sh
# Removes kube-router's chains. Its arguments are further programs like iptables.
set -eu
chain='KUBE-(ROUTER|POD-FW|NWPLCY)-[A-Z0-9]+'
for t in iptables iptables-nft "$@"; do
	command -v "$t-save" >/dev/null || continue
	status=0
	saved=$("$t-save" -t filter 2>&1) || status=$?
	case $status:$saved in
	*"is incompatible, use"*) status=1 ;; # it may say so and still exit 0
	[1-9]*"Table does not exist"* | [1-9]*"Protocol not supported"*) continue ;; # the kernel lacks this backend
	esac
	if [ "$status" != 0 ]; then
		printf '%s\n' "$t-save cannot read the rules, so those of kube-router may still deny traffic: $saved" >&2
		exit 1
	fi
	rules=$(printf '%s\n' "$saved" | grep -E "$chain") || continue
	{
		echo '*filter'
		printf '%s\n' "$rules" | sed -En -e 's/^-A (INPUT|FORWARD|OUTPUT) /-D \1 /p' -e "s/^:($chain) .*/-F \1/p"
		printf '%s\n' "$rules" | sed -En "s/^:($chain) .*/-X \1/p"
		echo COMMIT
	} | "$t-restore" --wait --noflush
done
