#!/bin/bash
# Without a channel, a site uses the node's own nginx. A declared version is never replaced like that.
# shellcheck source=tests/builds/lib.sh
. "$REPOSITORY/tests/builds/lib.sh"
own_node 1
write site/index.html Home
has "warning: the app uses the nodes' own nginx" publish site
is Home visit site/

write shop/main.py pass
write shop/.python-version 3.11
has 'cannot install python 3.11.*cannot reach' exits 1 publish shop
