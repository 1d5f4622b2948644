# Prints, for each address, the seconds that the quickest of three TCP connections took to be
# accepted or refused, or "-". Arguments: the port, then the addresses. Needs perl-base alone.
use strict;
use Socket qw(:DEFAULT inet_pton);
use Fcntl;
my ($port, $patience) = (shift, 1);
for my $address (@ARGV) {
	my $least;
	my $to = $address =~ /:/ ? pack_sockaddr_in6($port, inet_pton(AF_INET6, $address)) : pack_sockaddr_in($port, inet_aton($address));
	for (1 .. 3) {
		socket(my $s, sockaddr_family($to), SOCK_STREAM, 0) or die "socket: $!\n";
		fcntl $s, F_SETFL, O_NONBLOCK;
		connect $s, $to;
		vec(my $ready = "", fileno $s, 1) = 1;
		my ($n, $left) = select undef, $ready, undef, $patience; # Linux leaves the time that is left
		last if $n < 1;
		$least = $patience - $left if !defined $least || $patience - $left < $least;
	}
	printf defined $least ? "%.6f\n" : "-\n", $least;
}
