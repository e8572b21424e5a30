# A site that responds with its version and its variable GREETING, and fails for each path with `broken` in it.
use strict;
use IO::Socket::INET;

$SIG{PIPE} = 'IGNORE';
my $listener = IO::Socket::INET->new(LocalAddr => "$ENV{ADDRESS}:$ENV{PORT}", Listen => 50, ReuseAddr => 1) or die $!;
print STDERR "started <script id=injected>alert(1)</script>\n";

while (my $client = $listener->accept) {
    my ($path) = <$client> =~ /^\S+ (\S+)/ or next;
    while (<$client>) { last if /^\r?$/ }
    my $is_broken = $path =~ /broken/ || -e 'uploads/broken';
    print STDERR "cannot serve $path\n" if $is_broken;
    my $body = 'one ' . ($ENV{GREETING} // '-');
    print $client 'HTTP/1.0 ', $is_broken ? 500 : 200, " Status\r\nContent-Length: ", length $body, "\r\n\r\n$body";
}
