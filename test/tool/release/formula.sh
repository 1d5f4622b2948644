#!/bin/sh
# Prints the Homebrew formula of a release:
#   formula.sh REPOSITORY_URL TAG <SHA256SUMS
set -eu
repository=$1 tag=$2 sums=$(cat)

archive() { # archive SYSTEM ARCHITECTURE BLOCK
	name=ha-install_${tag#v}_$1_$2.tar.gz
	sum=$(echo "$sums" | awk -v name="$name" '$2 == name { print $1 }')
	cat <<END
    $3 do
      url "$repository/releases/download/$tag/$name"
      sha256 "${sum:?the release lacks $name}"
    end
END
}

system() { # system SYSTEM BLOCK
	echo "  $2 do"
	archive "$1" arm64 on_arm
	archive "$1" amd64 on_intel
	printf '  end\n\n'
}

cat <<END
class HaInstall < Formula
  desc "Installs and repairs highly available Kubernetes clusters over SSH"
  homepage "$repository"
  version "${tag#v}"
  license "Apache-2.0"

END
system darwin on_macos
system linux on_linux
cat <<'END'
  def install
    prefix.install "bin", "libexec", "share"
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/ha-install version")
  end
end
END
