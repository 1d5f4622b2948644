# Suspends a drained server's health checks while it has clients. systemd would expand the sigils
# of scalars and hashes, so there are none. Arguments: socket, BACKEND/SERVER, limit in seconds.
use Socket;

sub ask {
	socket(S, PF_UNIX, SOCK_STREAM, 0) && connect(S, pack_sockaddr_un((@ARGV)[0])) or return;
	syswrite S, shift() . chr(10);
	my @answer = <S>;
	return @answer;
}

sub drained_with_clients {
	my @row = split /,/;
	return join("/", @row[0, 1]) eq (@ARGV)[1] && (@row)[17] =~ /^DRAIN/ && (@row)[4] > 0;
}

for (1 .. 5 * (@ARGV)[2]) {
	last unless grep { drained_with_clients() } ask("show stat");
	ask("disable health " . (@ARGV)[1]); # each time: the watcher of an earlier run may have ended
	select undef, undef, undef, 0.2;
}
ask("enable health " . (@ARGV)[1]);
