package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/api/routing"
	"ayder/internal/auth"
	"ayder/internal/clock"
	"ayder/internal/pemfile"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/link"
	"ayder/link/edges"
	"ayder/push"
	"ayder/raftlog"
	"ayder/server/config"
)

// secrets are the tokens, the certificates, the remotes, the routes and the signing key. Each is
// reloaded independently: a bad file is a problem, leaves the previous version in use, and affects no other. New
// tokens end any activity that they no longer allow; certificates apply to new connections.
type secrets struct {
	c             *config.Config
	fs            aof.FS         // tells when the files change
	files         textfile.Files // reads them
	logger        *slog.Logger
	clock         clock.Clock
	tokens        *auth.Holder
	tokensChanged func()       // tells the broker, once there is one
	https         *keyPair     // nil: no TLS for clients
	nodes         *raftlog.TLS // nil: none between nodes

	remotes *remote.File
	router  *routing.Router // nil: no routes
	push    *push.Service   // has the signing key
	links   *link.Service
	edges   *edges.Table

	mu  sync.Mutex // held for a reload
	all []*secret
}

// loadSecrets loads all but the certificates between nodes, which are added once Raft has started.
func loadSecrets(o *Options, tokens *auth.Holder) (s *secrets, err error) {
	s = &secrets{c: &o.Config, fs: o.OtherFS, files: o.files(), logger: o.Logger, clock: o.Clock, tokens: tokens}
	s.tokensChanged = func() {}
	if err := s.loadOutgoing(o); err != nil {
		return nil, SettingsError{err}
	}
	tokens.Configure(auth.Options{
		Remotes: s.remotes, Now: func() time.Time { return s.clock.Now() }, Logger: s.logger, Memory: s.c.Budget(),
	})
	s.all = s.list()
	s.warnOfDamage()
	if s.c.TLSCert != "" {
		s.https, err = loadKeyPair(s.files, s.c.TLSCert, s.c.TLSKey)
	}
	return s, err
}

// list returns the secrets that come from files.
func (s *secrets) list() (all []*secret) {
	files := func(paths ...string) func() []string { return func() []string { return paths } }
	add := func(used bool, name string, paths func() []string, load func() error) {
		if used {
			all = append(all, &secret{fs: s.fs, name: name, paths: paths, load: load, loaded: statFiles(s.fs, paths())})
		}
	}
	c := s.c
	add(c.BearerTokensFile != "", "tokens",
		func() []string { return append(s.tokens.Load().KeyFiles(), c.BearerTokensFile) }, s.reloadTokens)
	add(c.TLSCert != "", "certificate for clients", files(c.TLSCert, c.TLSKey),
		func() error { return s.https.reload(s.clock.Now()) })
	add(c.HA != nil && c.HA.TLS != nil, "certificates between nodes", files(c.HATLSCA, c.HATLSCert, c.HATLSKey),
		func() error { return s.nodes.Reload() })
	add(c.RemotesFile != "", "remotes", s.remotes.Paths, s.reloadRemotes)
	add(c.RoutesFile != "", "routes", func() []string { return append([]string{c.RoutesFile}, s.remotes.Paths()...) },
		s.router.Reload)
	add(c.SigningKeyFile != "", "signing key", files(c.SigningKeyFile), s.push.Reload)
	return all
}

// reload reads everything again.
func (s *secrets) reload() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		s.logReload(one.name, one.reload())
	}
	s.warnOfExpiry()
	s.warnOfDamage()
}

// warnOfDamage names the files in which a certificate is ignored. The others in the file may be all that is needed.
func (s *secrets) warnOfDamage() {
	for _, path := range []string{s.c.TLSCert, s.c.HATLSCA, s.c.HATLSCert} {
		if path == "" || statFiles(s.fs, []string{path}) == nil {
			continue
		}
		if text, err := pemfile.Read(s.files, path); err == nil && pemfile.Damaged(text) > 0 {
			s.logger.Warn("a certificate is cut off or malformed, and cannot be used", "file", path)
		}
	}
}

func (s *secrets) logReload(what string, err error) {
	if err != nil {
		s.logger.Error(what+" not reloaded; the previous version stays in use", "error", err)
		return
	}
	s.logger.Info(what + " reloaded")
}

func (s *secrets) reloadTokens() error {
	t, err := loadTokens(s.files, s.c, s.logger)
	if err == nil {
		if added, removed := t.ChangesSince(s.tokens.Swap(t)); added+removed != "" {
			s.logger.Info("tokens changed", "added", added, "removed", removed)
		}
		s.tokens.RefreshKeys()
		s.tokensChanged()
	}
	return err
}

// loadTokens reads the tokens, and says what they allow Kafka clients without a login. An unknown anonymous token is no
// error, since removing that token is how such clients are locked out.
func loadTokens(files textfile.Files, c *config.Config, logger *slog.Logger) (*auth.Tokens, error) {
	t, err := parseTokens(files, c, logger)
	if err != nil {
		return nil, err
	}
	if !c.DevMode() { // which has its own warning
		for _, p := range exampleTokenProblems(t, c) {
			logger.Warn(p.Reason + "; " + p.Advice)
		}
	}
	for name, l := range c.KafkaListeners() {
		if scope := t.Find([]byte(l.Anonymous)); scope != nil {
			logger.Info("Kafka clients need no login", "listener", name, "rights", scope.String())
		} else if l.Anonymous != "" {
			logger.Warn("the anonymous token is not one of the server's tokens, so Kafka clients must log in",
				"listener", name)
		}
	}
	return t, nil
}

func parseTokens(files textfile.Files, c *config.Config, logger *slog.Logger) (*auth.Tokens, error) {
	if c.DevMode() {
		return auth.Dev(), nil
	}
	variable := "AYDER_BEARER_TOKENS"
	parse := auth.Parse
	from := string(c.BearerTokens)
	if c.BearerTokensFile != "" {
		variable = "AYDER_BEARER_TOKENS_FILE"
		parse = func(path string) (*auth.Tokens, error) { return auth.ParseFile(files, path) }
		from = c.BearerTokensFile
	}
	t, err := parse(from)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	for _, d := range t.Warnings() {
		logger.Warn(variable+": "+d.Reason, "position", d.Position, "token", d.Token)
	}
	return t, nil
}

// keyPair is what clients are shown, from two files.
type keyPair struct {
	files             textfile.Files
	certFile, keyFile string
	now               atomic.Pointer[tls.Certificate] // swapped by reload; read by every handshake
}

// loadKeyPair does the first load. It accepts an expired certificate, since the server may still be needed.
func loadKeyPair(files textfile.Files, certFile, keyFile string) (*keyPair, error) {
	c := &keyPair{files: files, certFile: certFile, keyFile: keyFile}
	read, err := pemfile.KeyPair(files, certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("TLS certificate: %w", err)
	}
	c.now.Store(&read)
	return c, nil
}

var errExpired = errors.New("the certificate has expired")

// reload reloads the pair. An expired certificate does not replace the current one.
func (c *keyPair) reload(now time.Time) error {
	read, err := pemfile.KeyPair(c.files, c.certFile, c.keyFile)
	if err != nil {
		return err
	}
	if read.Leaf.NotAfter.Before(now) {
		return fmt.Errorf("%s: %w on %s", c.certFile, errExpired, read.Leaf.NotAfter.Format(time.DateTime))
	}
	c.now.Store(&read)
	return nil
}

// config is for the listener.
func (c *keyPair) config() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.now.Load(), nil },
	}
}
