# shellcheck shell=sh
# Prints the names of those files that hold a key up to its last line, so that the
# keys need not leave the host. grep exits with 2 if a file is missing.

grep -l -s -e '^-----END .*KEY-----' -- "$@" || [ $? -le 2 ]
