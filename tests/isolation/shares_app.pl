# The processes of both apps. The argument names the role. SIGUSR1 starts a role's use of resources, and SIGUSR2 kills its children.
use strict;
use IO::Socket::INET;

my ($role, $amount) = @ARGV;
my ($held_mib, @children);
my $is_started = 0;
$SIG{CHLD} = $SIG{PIPE} = 'IGNORE';
$SIG{USR1} = sub { $is_started = 1 };
$SIG{USR2} = sub { $is_started = 0 };

# Under emulation, a page fault for each page is slow. So the kernel fills the whole mapping at once.
use constant {SYS_MMAP => 9, READ_WRITE => 3, PRIVATE_ANONYMOUS_POPULATE => 0x8022};

sub allocate_mib {
    my $mib = shift;
    syscall(SYS_MMAP, 0, $mib << 20, READ_WRITE, PRIVATE_ANONYMOUS_POPULATE, -1, 0) != -1 or die "cannot allocate: $!";
    $held_mib += $mib;
}

sub spawn {
    my $pid = fork // return 0;
    if (!$pid) { shift->(); exit }
    return $pid;
}

sub serve {
    my $handle = shift;
    my $listener = IO::Socket::INET->new(LocalAddr => "$ENV{ADDRESS}:$ENV{PORT}", Listen => 50, ReuseAddr => 1) or die $!;
    while (1) { $handle->($listener->accept // next) }
}

# Each request needs a new process and the database.
sub web {
    my $client = shift;
    <$client> // return;
    while (<$client>) { last if /^\r?$/ }
    my $respond = sub { print $client "HTTP/1.0 $_[0] Status\r\nContent-Length: ", length $_[1], "\r\n\r\n$_[1]" };
    spawn(sub {
        my $database = IO::Socket::INET->new($ENV{DATABASE});
        my $row = $database && <$database>;
        $respond->($row ? (200, $row) : (500, 'no database'));
    }) or $respond->(500, 'cannot fork');
}

# Responds with the MiB that it holds. It grows in steps, so that it stays responsive.
sub database {
    allocate_mib(64) if $is_started && $held_mib < $amount;
    print { $_[0] } $held_mib;
}

serve(\&web) if $role eq 'web';
if ($role eq 'database') {
    allocate_mib(64);
    serve(\&database);
}
$0 = "$role ready";
while (1) {
    sleep 1 until $is_started;
    while ($is_started) {
        allocate_mib(16) while $role eq 'leak';
        my $pid = $role eq 'forks' ? spawn(sub { sleep }) : @children < $amount && spawn(sub { 1 while 1 });
        if ($pid) { push @children, $pid } else { select undef, undef, undef, 0.01 }
    }
    kill KILL => splice @children;
}
