# Sends up to 20 requests a second to the proxy, and prints the status or the error of each. A response may take 10 s.
# After SIGTERM it completes the open request, so that a request which hangs is counted. wrk would leave that request out.
use strict;
use IO::Socket::INET;

my $is_stopped;
$| = 1;
$SIG{TERM} = sub { $is_stopped = 1 };
$SIG{ALRM} = sub { die "timed out\n" };
$SIG{PIPE} = 'IGNORE';

sub status {
    my $proxy;
    until ($proxy = IO::Socket::INET->new('127.0.0.1:80')) { $!{EINTR} or die "cannot connect: $!\n" }
    print $proxy "GET / HTTP/1.0\r\nHost: shop.test\r\n\r\n";
    join('', <$proxy>) =~ m{^HTTP/\S+ (\d+).*\r\n\r\n.}s or die "incomplete response\n";
    return "$1\n";
}

until ($is_stopped) {
    alarm 10;
    print eval { status() } // $@;
    alarm 0;
    select undef, undef, undef, 0.05;
}
