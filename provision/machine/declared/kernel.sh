# shellcheck shell=sh
# Prints "off PATH" for each of the given kernel settings that is 0, and then the lines of the boot's
# files that set forwarding, each as FILE:LINE. The arguments are paths below /proc/sys. Reads only.
for setting; do
	value=
	read -r value <"/proc/sys/$setting" # it has one digit, so the shell gets all of it
	[ "$value" != 0 ] || echo "off $setting"
done 2>/dev/null
grep -HsE '^[[:space:]]*-?net[./].*forward' /etc/sysctl.d/*.conf
exit 0
