#!/bin/sh
# A first installation does not start jetmesh: the servers' addresses must be in /etc/jetmesh/jetmesh.env first.
# An upgrade migrates before it restarts, since the new program refuses the old schema.
# setup refuses an upgrade that needs a stop and a backup while a relay runs.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
case $(systemctl is-active jetmesh.service) in
active | activating) ;; # the latter: between two restarts
*) exit 0 ;;
esac
if systemctl start jetmesh-setup.service; then
	systemctl try-restart jetmesh.service
else
	echo "jetmesh was not restarted, because jetmesh-setup could not upgrade the tables and streams." >&2
	echo "See why with: journalctl -u jetmesh-setup" >&2
	echo "If the upgrade needs a stop: stop jetmesh and the handlers, and back up Postgres and NATS." >&2
	echo "Then run: systemctl start jetmesh-setup && systemctl restart jetmesh" >&2
fi
