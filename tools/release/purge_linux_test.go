package main

import (
	"os/exec"
	"testing"
)

// The script runs in a mount namespace of its own, in which /etc, /run and /var/lib are empty.
func TestPurgeEmptiesADiskOfItsOwn(t *testing.T) {
	const empty = "for d in /run /var/lib /etc; do mount -n -t tmpfs none $d; done\n"
	if out, err := exec.Command("unshare", "-m", "sh", "-ec", empty).CombinedOutput(); err != nil {
		t.Skipf("needs the right to mount: %v %s", err, out)
	}
	out, err := exec.Command("unshare", "-m", "sh", "-exc", empty+`
		purge() { sh ../../deploy/debian/postrm purge; }
		mkdir /etc/ayder /var/lib/ayder
		mount -n -t tmpfs none /var/lib/ayder
		mkdir /var/lib/ayder/quarantine
		touch /etc/ayder/ayder.env /var/lib/ayder/.hidden /var/lib/ayder/quarantine/1.aof
		purge
		test -z "$(ls -A /var/lib/ayder)"
		test ! -e /etc/ayder
		umount -n /var/lib/ayder
		purge
		test ! -e /var/lib/ayder
		purge`).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
