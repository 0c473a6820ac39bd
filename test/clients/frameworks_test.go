package clients

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
)

// Each application makes one client at the top of its module, uses it there, and then in its requests or children.
const (
	blockingApp = `import os, ayder
client, topic = ayder.Client(os.environ["AYDER_SERVER"], token="dev", timeout=600), os.environ["TOPIC"]
client.create_topic(topic, partitions=1)

def round_trip(value):
    client.produce(topic, value)
    return " ".join(record.text for record in client.consume(topic, topic, until_end=True))
`
	wsgiApp = blockingApp + `
def app(environ, respond):
    if environ["PATH_INFO"] == "/wait":
        waiting = client.watch(topic)
        next(change for change in waiting if change.kind == "synced")
        respond("200 OK", [])
        yield b"waiting "
        yield next(waiting).value
    else:
        client.put(topic, "k", "woken")
        respond("200 OK", [])
        yield round_trip("paid").encode()
`
	fastAPIApp = `import asyncio, os, ayder
from contextlib import asynccontextmanager
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse

client, topic = ayder.AsyncClient(os.environ["AYDER_SERVER"], token="dev", timeout=600), os.environ["TOPIC"]
done = asyncio.Queue()

@asynccontextmanager
async def lifespan(app):
    async with asyncio.TaskGroup() as tasks, client:
        tasks.create_task(client.work(topic, "mail", done.put))
        yield

app = FastAPI(lifespan=lifespan)

@app.get("/", response_class=PlainTextResponse)
async def order():
    await client.produce(topic, "paid")
    return (await done.get()).text
`
	multiprocessingApp = blockingApp + `
if __name__ == "__main__":
    import multiprocessing, sys
    with multiprocessing.get_context(sys.argv[1]).Pool(1) as pool:
        print("got", round_trip("before"), pool.apply(round_trip, ["child"]), round_trip("after"))
`
)

// startApp runs the project's library with the frameworks of clients/install.sh. The module is called like its topic.
func startApp(t *testing.T, env []string, name, source string, args ...string) *program {
	t.Helper()
	testkit.Must(t, os.WriteFile(filepath.Join(project, name+".py"), []byte(source), 0o600))
	frameworks, err := filepath.Glob(root + "/bin/clients/lib/python*/site-packages")
	testkit.Must(t, err)
	env = append([]string{"TOPIC=" + name, "PYTHONPATH=" + strings.Join(frameworks, ":")}, env...)
	return start(t, env, append([]string{python}, args...)...)
}

// open returns the body of a response once the application listens.
func open(t *testing.T, app *program, url string) (body io.Reader) {
	t.Helper()
	testkit.Eventually(t, "the application answers", func() bool {
		if result := app.result.Load(); result != nil {
			t.Fatalf("it has ended: %v", *result)
		}
		r, err := (&http.Client{Timeout: testkit.HangGuard}).Get(url)
		if err == nil {
			t.Cleanup(func() { _ = r.Body.Close() })
			body = r.Body
		}
		return err == nil
	})
	return body
}

func mustRead(t *testing.T, body io.Reader, want string) {
	t.Helper()
	if got, err := io.ReadAll(body); string(got) != want {
		t.Errorf("the application has answered %q, want %q: %v", got, want, err)
	}
}

func TestPythonUnderGunicorn(t *testing.T) {
	begin(t)
	_, env := serve(t)
	for name, flags := range map[string]string{
		"sync": "-k sync", "sync_preload": "-k sync --preload",
		"green": "-k gevent", "green_preload": "-k gevent --preload",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := testkit.MustFreeAddr(t)
			args := fmt.Sprintf("-m gunicorn --no-control-socket -t 0 -b %s %s app_%s:app", addr, flags, name)
			app := startApp(t, env, "app_"+name, wsgiApp, strings.Fields(args)...)
			defer app.finish()
			defer func() { _ = app.process.Signal(syscall.SIGTERM) }() // A kill would leave its worker behind.
			if strings.Contains(flags, "gevent") {
				// The one worker serves the next request only if this call lets others run while it waits.
				defer mustRead(t, open(t, app, "http://"+addr+"/wait"), "waiting woken")
			}
			mustRead(t, open(t, app, "http://"+addr), "paid")
		})
	}
}

func TestPythonUnderFastAPI(t *testing.T) {
	begin(t)
	_, env := serve(t)
	addr := testkit.MustFreeAddr(t)
	host, port, _ := strings.Cut(addr, ":")
	app := startApp(t, env, "app_fast", fastAPIApp, "-m", "uvicorn", "--host", host, "--port", port, "app_fast:app")
	mustRead(t, open(t, app, "http://"+addr), "paid")
	testkit.Must(t, app.process.Signal(os.Interrupt))
	app.finish()
	if !strings.Contains(app.log.String(), "shutdown complete") {
		t.Error("closing the client has not ended the worker in good order")
	}
}

func TestPythonUnderMultiprocessing(t *testing.T) {
	begin(t)
	_, env := serve(t)
	for _, method := range []string{"fork", "spawn"} {
		app := startApp(t, env, "app_"+method, multiprocessingApp, "app_"+method+".py", method)
		app.await("got before child after", 1)
		app.finish()
	}
}

// These parts of the library's own tests need no faulty proxy.
func TestPythonInWholeProgramsAndOnTheWire(t *testing.T) {
	begin(t)
	_, env := serve(t)
	start(t, env, python, "-W", "error", "-m", "unittest", "-v",
		"test_loops", "test_pipelining", "test_process", "test_produce", "test_wire").finish()
}

// The project is installed by the README's first way. These are the others.
func TestPythonInstallsFromGitAndFromAWheel(t *testing.T) {
	begin(t)
	ways := blocks("clients/python/README.md", "bash")
	for name, way := range map[string]string{"git": ways[1], "wheel": ways[2]} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The checkout's own repository is large, and lacks what is not committed. To save seconds, pip
			// builds with the installed flit_core, for which it wants this variable to be 0.
			testkit.Must(t, shell(`cd '`+t.TempDir()+`'
				mkdir -p repository/clients
				cp -R "$AYDER_SRC/clients/python" repository/clients
				git init -q repository
				git -C repository add .
				git -C repository -c user.name=test -c user.email=test@localhost commit -q --no-gpg-sign -m test
				python3 -m venv --without-pip venv
				tools=$AYDER_SRC/bin/clients AYDER_GIT=file://$PWD/repository
				export PATH="$tools/bin:$PATH" PIP_PYTHON=venv PIP_NO_INDEX=1 PIP_FIND_LINKS="$tools/wheels"
				export PIP_NO_BUILD_ISOLATION=0 PYTHONPATH="$(echo "$tools"/lib/python*/site-packages)"
				`+way+`
				venv/bin/python -c 'import ayder; ayder.Client("localhost").close()'`))
		})
	}
}
