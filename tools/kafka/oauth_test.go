package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const jwtLifetime = 20 * time.Second

// provider is an OpenID provider from npm, and a server that accepts its JWTs.
type provider struct {
	url    string
	server *proc.Server
	kafka  string
}

func startProvider(t *testing.T) *provider {
	addr := testkit.MustFreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	p := &provider{url: "http://" + addr}
	start(t, "env", "NODE_PATH="+installed(t, "issuer")+"/node_modules", "node", "drivers/issuer/issuer.cjs",
		port, fmt.Sprint(jwtLifetime.Seconds()))
	if !testkit.Within(patience, func() bool { _, err := p.jwt(); return err == nil }) {
		t.Fatal("the provider does not start")
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(tokens,
		fmt.Appendf(nil, "dev@read+write+admin\nissuer op %s audience=ayder\njwt op sub=* write=from.{sub}\n", p.url),
		0o600))
	o, kafka := withListener(t, proc.Options{Args: []string{"--bearer-tokens-file", tokens}})
	p.server, p.kafka = proc.Run(t, o), kafka
	return p
}

func (p *provider) jwt() (string, error) {
	response, err := http.PostForm(strings.Replace(p.url, "//", "//http:secret@", 1)+"/token",
		url.Values{"grant_type": {"client_credentials"}})
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var answer struct {
		Token string `json:"access_token"`
	}
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.Token, err
}

func (p *provider) rotate(t *testing.T) {
	response, err := http.Post(p.url+"/rotate", "", nil)
	testkit.Must(t, err)
	testkit.Must(t, response.Body.Close())
}

// stored counts the messages of a topic with one partition.
func (p *provider) stored(t *testing.T, topic string) int {
	c := p.server.Connect(t)
	defer c.Close()
	n, err := strconv.Atoi(string(nextOffset.FindSubmatch(c.MustDo(t, "GET", "/broker/topics/"+topic, "").Body)[1]))
	testkit.Must(t, err)
	return n
}

var nextOffset = regexp.MustCompile(`"next_offset":(\d+)`)

func (p *provider) create(t *testing.T, topic string) {
	p.server.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"`+topic+`","partitions":1}`)
}

func TestKeysRotateUnderLoad(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	p.create(t, "from.http")
	const producers, perJWT = 4, 20
	produce := func(c *testkit.Client, jwt string) (testkit.Response, error) {
		c.Header = "Host: localhost\r\nAuthorization: Bearer " + jwt + "\r\n"
		return c.Post("/broker/topics/from.http/produce", []byte("v"))
	}
	var load sync.WaitGroup
	var sent, rotations atomic.Int64
	var reached [producers]atomic.Int64 // the rotation whose key each has used
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range producers {
		c := p.server.Connect(t)
		load.Go(func() {
			for ctx.Err() == nil {
				rotation := rotations.Load()
				jwt, err := p.jwt()
				for n := 0; n < perJWT && err == nil; n++ {
					var r testkit.Response
					r, err = produce(c, jwt)
					if strings.Contains(string(r.Body), "the JWT has expired") {
						break // On a busy machine it may not last for all its messages.
					}
					if err == nil && r.Status != 200 {
						err = fmt.Errorf("%s", &r)
					}
					sent.Add(1)
				}
				if err != nil {
					t.Error(err)
					stop()
				}
				reached[i].Store(rotation)
			}
		})
	}
	first, err := p.jwt()
	testkit.Must(t, err)
	for range 3 {
		p.rotate(t)
		rotation := rotations.Add(1)
		for i := range reached {
			testkit.Eventually(t, "the new key is in use", func() bool {
				return reached[i].Load() == rotation || ctx.Err() != nil
			})
		}
	}
	stop()
	load.Wait()
	r, err := produce(p.server.Connect(t), first)
	if err != nil || !strings.Contains(string(r.Body), "key is unknown") {
		t.Errorf("a JWT with a withdrawn key: %s, %v", &r, err)
	}
	if stored := p.stored(t, "from.http"); stored != int(sent.Load()) {
		t.Errorf("%d of %d messages are stored", stored, sent.Load())
	}
	t.Logf("%d messages with %d JWTs", sent.Load(), sent.Load()/perJWT)
}

func TestClientsOutlastTheirFirstJWT(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	for name, command := range map[string]func(*testing.T) []string{
		"java": p.javaProducer,
		"librdkafka": func(t *testing.T) []string {
			return append(python("oauth.py")(t), p.kafka, "from.librdkafka", p.url+"/token")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic, argv := "from."+name, command(t)
			p.create(t, topic)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			cmd, said := exec.CommandContext(ctx, argv[0], argv[1:]...), new(testkit.Output)
			cmd.Stdout, cmd.Stderr = said, said
			input, err := cmd.StdinPipe()
			testkit.Must(t, err)
			testkit.Must(t, cmd.Start())
			sent := 0
			for loggedIn := time.Now(); time.Since(loggedIn) < jwtLifetime+time.Second; sent++ {
				if _, err := fmt.Fprintln(input, sent); err != nil {
					t.Fatalf("%v\n%s", err, said)
				}
				time.Sleep(200 * time.Millisecond)
				if p.stored(t, topic) == 0 {
					loggedIn = time.Now()
				}
			}
			testkit.Must(t, input.Close())
			if err := cmd.Wait(); err != nil || p.stored(t, topic) != sent {
				t.Errorf("%v, with %d of %d messages\n%s", err, p.stored(t, topic), sent, said)
			}
			t.Logf("%d messages; the server has turned a client away %d times\n%s",
				sent, strings.Count(p.server.Log(), "turned away"), said)
		})
	}
}

// javaProducer has the settings of the guide. It renews earlier, since a fifth of this lifetime is little on a busy
// machine.
func (p *provider) javaProducer(t *testing.T) []string {
	const oauth = "org.apache.kafka.common.security.oauthbearer."
	settings := filepath.Join(t.TempDir(), "properties")
	testkit.Must(t, os.WriteFile(settings, []byte(`security.protocol=SASL_PLAINTEXT
sasl.mechanism=OAUTHBEARER
sasl.oauthbearer.token.endpoint.url=`+p.url+`/token
sasl.login.callback.handler.class=`+oauth+`OAuthBearerLoginCallbackHandler
sasl.jaas.config=`+oauth+`OAuthBearerLoginModule required clientId="java" clientSecret="secret";
sasl.login.refresh.window.factor=0.5
`), 0o600))
	argv := java(installed(t, "java4"), "org.apache.kafka.tools.ConsoleProducer")
	return append([]string{argv[0], "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + p.url + "/token"},
		append(argv[1:], "--bootstrap-server", p.kafka, "--topic", "from.java", "--command-config", settings)...)
}
