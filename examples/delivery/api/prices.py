"""What things cost."""

NET_CENTS = 1000


def gross(net_cents):
    """Adds 20 % tax."""
    return net_cents * 120 // 100
