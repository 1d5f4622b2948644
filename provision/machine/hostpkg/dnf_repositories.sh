# shellcheck shell=sh
# Prints "yes" as soon as dnf has fetched the first file of any repository.
# It uses the host's proxies and subscription, but temporary state.

dir=$(mktemp -d) || exit
timeout -k 1 10 dnf --quiet --setopt=cachedir="$dir" --setopt=logdir="$dir" --setopt=persistdir="$dir" \
	--setopt='*.skip_if_unavailable=1' --setopt='*.timeout=3' --setopt='*.retries=1' makecache </dev/null >/dev/null 2>&1 &
reached() { grep -qs '</repomd>' "$dir"/*/repodata/repomd.xml "$dir"/*/*/repodata/repomd.xml; }
while kill -0 $! 2>/dev/null && ! reached; do sleep 0.1; done
if kill -0 $! 2>/dev/null || reached; then echo yes; fi
kill $! 2>/dev/null
wait
rm -rf "$dir"
