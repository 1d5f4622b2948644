# shellcheck shell=sh
# Prints a paragraph for each .deb in its arguments, then one for each package
# in dpkg's database.
# shellcheck disable=SC2016 # dpkg-query expands the format

set -e
for file; do dpkg-deb --field "$file"; echo; done
format='Status: ${db:Status-Status}\n'
for field in Package Version Architecture Pre-Depends Depends Provides Conflicts Breaks; do
	format="$format$field: \${$field}\\n"
done
dpkg-query -W -f "$format\\n"
