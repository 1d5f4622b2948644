# Sends one line to a socket and prints the reply. It uses Perl because perl-base is
# the only Unix socket client on a minimal Debian or Ubuntu. It avoids "$" and "%", which
# systemd would expand in a timer's command. The alarm guards against a hanging HAProxy.

use Socket; use POSIX ();
alarm 3;
socket(S, PF_UNIX, SOCK_STREAM, 0) && connect(S, pack_sockaddr_un(shift @ARGV)) or POSIX::perror("the admin socket of HAProxy"), exit 1;
syswrite S, shift(@ARGV) . chr(10);
print while <S>;
