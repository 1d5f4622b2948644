# shellcheck shell=sh
# Prints "lacks PROGRAM" for each of the given programs, by name or path, that cannot be run. If
# with_images is "yes", the lists of containerd follow: its containers, a line "--", and its images.
# Arguments: with_images, then the programs. Reads only.
with_images=$1
shift
for program; do
	case $program in
	/*) [ -x "$program" ] ;;
	*) command -v "$program" >/dev/null ;;
	esac || echo "lacks $program"
done
if [ "$with_images" = yes ] && command -v ctr >/dev/null; then
	ctr -n k8s.io containers ls && echo -- && exec ctr -n k8s.io images ls --quiet
fi
