#!/bin/sh
# Installs and removes a deb on an overlay of this machine's files: install.sh FOLDER PACKAGE. It needs a mount namespace of its own.
set -eu
mount -t tmpfs tmpfs "$1"
mkdir "$1/changes" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/root"
mount -t proc proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
cp "$2" "$1/root/root/jetmesh.deb"
exec chroot "$1/root" sh -eu <<'EOF'
export DEBIAN_FRONTEND=noninteractive
rm -f /var/lib/man-db/auto-update # the index of all man pages takes long
# On a machine without systemd the rest comes from Debian.
dpkg --install /root/jetmesh.deb || { apt-get update -q && apt-get install -q -y --fix-broken; }
echo "user $(id -un jetmesh)"
stat -c '%a %U %n' /etc/jetmesh/jetmesh.env
systemd-analyze verify jetmesh.service jetmesh-setup.service 2>&1 | sed 's/^/verify: /'
grep LimitNOFILE /usr/lib/systemd/system/jetmesh.service
setpriv --reuid jetmesh --regid jetmesh --clear-groups jetmesh config --config /etc/jetmesh/jetmesh.yaml | grep ^roles

# Upgrades, with a systemctl that records its calls: no systemd runs here.
mkdir -p /run/systemd/system /root/bin
cat >/root/bin/systemctl <<'SYSTEMCTL'
#!/bin/sh
case $1 in
is-active) echo "$STATE" && [ "$STATE" = active ] ;;
start) echo "$*" >>/root/calls && [ "$SETUP" = works ] ;;
*restart) echo "$*" >>/root/calls ;;
esac
SYSTEMCTL
chmod +x /root/bin/systemctl
upgrade() {
	: >/root/calls
	STATE=$1 SETUP=$2 PATH=/root/bin:$PATH dpkg --install /root/jetmesh.deb 2>&1
	echo "$1, setup $2: [$(paste -s -d , /root/calls)]"
}
upgrade active works
upgrade active fails
upgrade inactive works
rmdir /run/systemd/system

dpkg --remove jetmesh
echo "after remove:" $(ls /etc/jetmesh)
dpkg --purge jetmesh
echo "after purge:" $(ls /etc/jetmesh 2>/dev/null || echo none)
EOF
