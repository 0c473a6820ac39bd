package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// inImage builds the Dockerfile, stores a message in a container, kills the server, and prints the message after a
// restart. It does so as the image's user and as another, and also runs the install page's doctor and backup. $1 is a
// scratch directory; the other arguments are options for buildah run.
//
// It uses no registry: an empty image with this machine's Go and tools mounted into it stands in for the golang image.
const inImage = `dir=$1; shift
ip link set lo up
b() { buildah --root "$dir/root" --runroot "$dir/run" --storage-driver vfs "$@"; }
export BUILDAH_ISOLATION=chroot

goroot=$(go env GOROOT) modules=$(go env GOMODCACHE) cache=$(go env GOCACHE)
c=$(b from scratch)
b config --env "PATH=$goroot/bin:/usr/bin:/bin" --env "GOMODCACHE=$modules" --env "GOCACHE=$cache" --env GOPROXY=off $c
mkdir -m 1777 "$(b mount $c)/tmp"
b commit -q --rm $c toolchain >&2
mounts="-v $cache:$cache"
for d in /usr /bin /lib /lib64 "$goroot" "$modules"; do
	if [ -e "$d" ]; then mounts="$mounts -v $d:$d:ro"; fi
done
b build --pull-never --format docker --from localhost/toolchain $mounts -t ayder . >&2

# buildah run ignores what an engine would take from the image's configuration.
config() { b inspect --type image --format "{{range $1}}{{.}} {{end}}" ayder; }
serve="$(config .Docker.Config.Entrypoint) $(config .Docker.Config.Cmd)"
health=$(config "slice .Docker.Config.Healthcheck.Test 1")

stop() {
	kill -KILL $(grep -lx ayder /proc/[0-9]*/comm | cut -d/ -f3) # the only one in this PID namespace
	wait
}
for user in "" --user=1000; do
	c=$(b from --pull-never ayder)
	b run $user "$@" $c $serve >&2 &
	echo hello | b run "$@" $c /ayder produce greetings -q --retry "$RETRY"
	b run $c $health >&2
	stop

	b run $user "$@" $c $serve >&2 &
	b run "$@" $c /ayder consume greetings -q --retry "$RETRY"
	b run "$@" $c /ayder doctor | grep -o "from Ayder's examples"
	b run $user "$@" $(b from --pull-never ayder) /ayder backup /data >&2
	stop
done
`

// TestImage builds and runs the image with buildah, which needs no daemon, using the install page's settings.
func TestImage(t *testing.T) {
	testkit.LongOnly(t)
	for _, tool := range []string{"buildah", "ip", "make"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	inTree(t)
	// The namespaces keep the image's port free, and end every process and mount with the script.
	isolated := func(script string, args ...string) *exec.Cmd {
		unshare := []string{"--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", script, "sh"}
		return exec.CommandContext(t.Context(), "unshare", append(unshare, args...)...)
	}
	if out, err := isolated("GOPROXY=off go mod download").CombinedOutput(); err != nil {
		t.Skipf("needs root, and go mod download to have run: %v: %s", err, out)
	}
	args := []string{t.TempDir()}
	_, run := containerEnv(t)
	for _, variable := range run {
		args = append(args, "-e", variable)
	}
	cmd := isolated(inImage, args...)
	cmd.Env, cmd.Stderr = slices.Concat(os.Environ(), []string{"RETRY=" + testkit.HangGuard.String()}), t.Output()
	if out, err := cmd.Output(); err != nil || string(out) != strings.Repeat("hello\nfrom Ayder's examples\n", 2) {
		t.Errorf("read back %q: %v", out, err)
	}
}

// The build image has old zones installed already, so apt finds nothing amiss when it knows of no newer ones.
func TestImageSaysThatItsZonesAreOld(t *testing.T) {
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip(err)
	}
	inTree(t)
	dockerfile, err := os.ReadFile("Dockerfile")
	testkit.Must(t, err)
	step := regexp.MustCompile(`(?m)^RUN (apt-get (.*\\\n)*.*)`).FindSubmatch(dockerfile)[1]
	root := t.TempDir()
	shell(t, root, `mkdir -p etc/apt var/lib/dpkg var/lib/apt/lists/partial var/cache/apt/archives/partial
echo "deb http://`+testkit.MustFreeAddr(t)+`/ stable main" >etc/apt/sources.list
printf 'Package: tzdata\nStatus: install ok installed\nArchitecture: all\nVersion: 2025b\n' >var/lib/dpkg/status
echo "Dir \"$PWD\"; Acquire::Retries 0;" >config`)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", string(step))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "APT_CONFIG=" + root + "/config"}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "zones could not be updated") {
		t.Errorf("without a mirror: %v\n%s", err, out)
	}
}
