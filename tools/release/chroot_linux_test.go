package main

import (
	"os/exec"
	"strings"
	"testing"
)

// inChroot runs the script $2 in a throw-away overlay of this machine's root, mounted below $1, where no systemd runs.
const inChroot = `set -e
mount -t tmpfs tmpfs "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" overlay "$1/root"
mount --rbind /dev "$1/root/dev"
mount -t tmpfs tmpfs "$1/root/run"
mkdir -p "$1/root/lib/systemd/system"
cp deploy/systemd/ayder.service "$1/root/lib/systemd/system"
cp deploy/debian/p* "$1/root/run"
exec chroot "$1/root" sh -exc "$2"
`

// chrootRunner returns a function that runs a script with inChroot, or skips the test.
func chrootRunner(t *testing.T) func(script string) ([]byte, error) {
	t.Helper()
	inTree(t)
	run := func(script string) ([]byte, error) {
		return exec.Command("unshare", "-m", "sh", "-c", inChroot, "sh", t.TempDir(), script).CombinedOutput()
	}
	if out, err := run("command -v useradd"); err != nil {
		t.Skipf("needs root, overlayfs and useradd: %v: %s", err, out)
	}
	return run
}

func TestInstalledInAChroot(t *testing.T) {
	run := chrootRunner(t)
	const life = `
enabled=/etc/systemd/system/multi-user.target.wants/ayder.service
sh /run/postinst configure;       test -L $enabled
sh /run/prerm remove;             test ! -L $enabled
sh /run/postinst configure 1.0.0; test -L $enabled
rm $enabled
sh /run/postinst configure 1.0.0; test ! -L $enabled`
	for _, before := range []string{"", "rm -f /bin/systemctl /usr/bin/systemctl"} {
		if out, err := run(before + life); err != nil || !strings.Contains(string(out), "are in /etc/ayder/ayder.env") {
			t.Errorf("%v:\n%s", err, out)
		}
	}
}

// The server refuses a setting that has different values under its two prefixes, so an upgrade must not add one.
func TestUpgradeKeepsEditedSettings(t *testing.T) {
	run := chrootRunner(t)
	const upgrade = `
mkdir -p /etc/ayder
echo RF_BEARER_TOKENS=mine >/etc/ayder/ayder.env
sh /run/postinst configure 1.0.0
test "$(cat /etc/ayder/ayder.env)" = RF_BEARER_TOKENS=mine
test "$(grep ^Environment= /lib/systemd/system/ayder.service)" = Environment=AYDER_DATA_DIR=/var/lib/ayder`
	if out, err := run(upgrade); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
