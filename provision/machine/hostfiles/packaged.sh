# shellcheck shell=sh
# Lists the files of both packages, one a line: the path first, and
# among the other fields the sum that it was shipped with (dpkg: MD5, rpm: SHA-256).

dpkg-query -W -f '${Conffiles}\n' haproxy keepalived 2>/dev/null
rpm -q --dump haproxy keepalived 2>/dev/null
exit 0
