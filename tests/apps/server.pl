# A web server that responds with its file `version`, its variable GREETING, and the row of its database if it has one.
use strict;
use IO::Socket::INET;

die "cannot use this greeting\n" if $ENV{GREETING} eq 'wrong';
$SIG{PIPE} = 'IGNORE';
chomp(my $version = `cat version`);
my $address = $ENV{LISTEN} // "$ENV{ADDRESS}:$ENV{PORT}";
my $listener = IO::Socket::INET->new(LocalAddr => $address, Listen => 50, ReuseAddr => 1) or die $!;
print STDERR "serving $version\n";

sub row {
    my $database = IO::Socket::INET->new($ENV{DATABASE}) or return '';
    print $database "GET /row HTTP/1.0\r\n\r\n";
    return (<$database>)[-1] =~ s/\n//r;
}

my $is_broken;
while (my $client = $listener->accept) {
    my $request = <$client> or next;
    while (<$client>) { last if /^\r?$/ }
    my @row = $ENV{DATABASE} ? row() : ();
    my $status = $ENV{STATUS} // (@row && !$row[0] ? 500 : 200);
    $is_broken = $1 eq 'break' if $request =~ m{^GET /(break|repair) };
    $status = 500 if $is_broken;
    my $body = join ' ', $version, $ENV{GREETING} // '-', @row;
    my $location = $status =~ /^30/ ? "Location: https://shop.test/\r\n" : '';
    print $client "HTTP/1.0 $status Status\r\n${location}Content-Length: ", length $body, "\r\n\r\n$body";
}
