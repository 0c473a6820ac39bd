package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"

	"ayder/internal/textfile"
)

// saltBytes lets a 39-byte token fit in one SHA-256 block (64 bytes, nine of them padding).
const saltBytes = 16

// Tokens is a set of known tokens. It is immutable and safe for concurrent use. The zero value and nil hold no tokens.
//
// Digests are kept in a map by their first eight bytes: a server with a token per device has thousands, and the lookup
// costs 10 ns, against 60 for the hash.
type Tokens struct {
	salt       [saltBytes]byte
	entries    map[uint64]*entry // by the first eight bytes of the digest
	byTicketID map[string]*Scope

	issuers      []*issuer
	rules        []*rule
	ticketSecret ticketKey // signs the tickets of JWTs; nil: there are none
	memory       *memory   // of the Holder that it is in

	checks tokenChecks
	dev    bool // it is the set of dev mode
}

// entry is one token. Digests with the same prefix are chained, so a match never depends on the map key alone.
type entry struct {
	digest [sha256.Size]byte
	scope  Scope
	next   *entry
}

// splitPrefix matches a prefix such as user:1/, whose second half would be a token that may do everything. A random
// secret that ends in a slash is base64, and has capitals.
var splitPrefix = regexp.MustCompile(`@[a-z+]+[/=][^:;@]*:[^:@A-Z]*/($|[:;"'\s])`)

// listItem matches a token of a list, and the colon after it. Those in the time of its expiry separate nothing.
var listItem = regexp.MustCompile(`([^:]*@[^:@]*;expires=[\d-]{10}T\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:\d\d)[^:@]*|[^:]*):`)

// Parse reads the form of AYDER_BEARER_TOKENS, "t1@scope:t2:t3". An empty text is an empty set. Errors
// name a faulty token by its position and an unknown role by its name.
func Parse(text string) (*Tokens, error) {
	t := newTokens()
	if text == "" {
		return t, nil
	}
	if splitPrefix.MatchString(text) {
		return nil, errors.New("a prefix seems to contain a colon, which separates tokens; write it as %3A")
	}
	position := 0
	for _, token := range listItem.FindAllString(fromCList(text)+":", -1) {
		token = strings.TrimSuffix(token, ":")
		position++
		if err := t.add([]byte(token), position); err != nil {
			if directive(strings.Fields(token)) != "" {
				err = errors.New("the lines for JWTs work only in a file; name one in AYDER_BEARER_TOKENS_FILE")
			}
			return nil, fmt.Errorf("token %d: %w", position, err)
		}
	}
	return t.settleWords()
}

// ParseFile reads one token per line; empty lines and lines that start with "#" are skipped, white
// space around a token is dropped. A file without a token is an error: it would lock everybody out.
// Errors name file and line. It also reads the lines for JWTs, and the files of keys that they name.
func ParseFile(files textfile.Files, path string) (*Tokens, error) {
	f, err := files.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read tokens: %w", err)
	}
	defer f.Close()
	t, err := parseLines(files, f)
	if err != nil {
		return nil, fmt.Errorf("read tokens: %s: %w", path, err)
	}
	return t, nil
}

// Dev returns the tokens of dev mode: "dev" may do everything.
func Dev() *Tokens {
	t, err := Parse("dev")
	if err != nil {
		panic("bug: the dev token does not parse: " + err.Error())
	}
	t.dev = true
	return t
}

// plainLines also drops byte order marks, which any line may have where files were joined, and DOS's end-of-file mark.
var plainLines = strings.NewReplacer("\r\n", "\n", "\r", "\n", textfile.BOM, "", "\x1a", "")

func parseLines(files textfile.Files, r io.Reader) (*Tokens, error) {
	file, err := io.ReadAll(io.LimitReader(r, fileBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(file) > fileBytesMax {
		return nil, fmt.Errorf("the file is longer than %d bytes", fileBytesMax)
	}
	text, err := textfile.ToUTF8(file) // code pages need nothing: all but comments is ASCII
	if err != nil {
		return nil, err
	}
	t, number := newTokens(), 0
	margin := len(text) // the indentation of the last line that was no fragment
	t.checks.inFile = true
	for line := range bytes.Lines([]byte(plainLines.Replace(string(text)))) {
		number++
		indent, skipped := len(line)-len(bytes.TrimLeft(line, " \t")), t.checks.skipped
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		t.checks.indented = indent > margin
		if err := t.addLine(files, line, number); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		if t.checks.skipped == skipped {
			margin = indent
		}
	}
	if t.size()+len(t.rules)+len(t.checks.words) == 0 && t.checks.skipped == 0 {
		return nil, errors.New("the file holds no token")
	}
	if err := t.checkBareDirective(); err != nil {
		return nil, err
	}
	return t.settleWords()
}

func newTokens() *Tokens {
	return &Tokens{entries: make(map[uint64]*entry), byTicketID: make(map[string]*Scope), salt: salt()}
}

// salt is the same for all sets of a process, so that a token is known again in the next one.
var salt = sync.OnceValue(func() (s [saltBytes]byte) {
	rand.Read(s[:]) // never fails: crypto/rand ends the process instead
	return s
})

// add parses "secret[@scope]" and adds it.
func (t *Tokens) add(text []byte, position int) error {
	text = Unquote(text)
	secret, scope := text, Scope{grants: Everything}
	if at := bytes.LastIndexByte(text, '@'); at >= 0 {
		var err error
		if scope, err = parseScope(text[at+1:]); err != nil {
			return err
		}
		if scope.grants.haveSubject() {
			return errNoSubject
		}
		secret = Unquote(text[:at])
	}
	if err := checkSecret(secret); err != nil {
		return err
	}
	scope.place(t, position)
	if len(secret) == len(text) && t.checks.skipFragment(text, &scope) {
		return nil
	}
	if len(t.entries)+len(t.checks.words) == tokensMax {
		return fmt.Errorf("more than %d tokens", tokensMax)
	}
	scope.key = newTicketKey(secret)
	e := &entry{digest: t.hash(secret), scope: scope}
	if t.checks.holdWord(text, secret, e) {
		return nil
	}
	t.checks.check(text, secret, &e.scope)
	return t.insert(e)
}

func (t *Tokens) insert(e *entry) error {
	key := binary.LittleEndian.Uint64(e.digest[:])
	for other := t.entries[key]; other != nil; other = other.next {
		if other.digest == e.digest {
			return fmt.Errorf("it is a duplicate of token %s", other.scope.whence())
		}
	}
	e.next = t.entries[key]
	t.entries[key] = e
	t.byTicketID[e.scope.key.id()] = &e.scope
	return nil
}

// find returns the scope of a presented secret, nil if it is not ours.
func (t *Tokens) find(secret []byte) *Scope {
	if t == nil || len(secret) > tokenBytesMax {
		return nil
	}
	if len(secret) > 0 && (secret[0] == '"' || secret[0] == '\'') {
		secret = Unquote(secret) // the client may have it from the same file as the server
	}
	digest := t.hash(secret)
	for e := t.entries[binary.LittleEndian.Uint64(digest[:])]; e != nil; e = e.next {
		if subtle.ConstantTimeCompare(e.digest[:], digest[:]) == 1 {
			return &e.scope
		}
	}
	return nil
}

// hash returns the salted digest. The buffer is on the stack: this runs for every request.
func (t *Tokens) hash(secret []byte) [sha256.Size]byte {
	var buf [saltBytes + tokenBytesMax]byte
	copy(buf[:], t.salt[:])
	n := copy(buf[saltBytes:], secret)
	return sha256.Sum256(buf[:saltBytes+n])
}

// size returns how many tokens the set knows.
func (t *Tokens) size() int {
	if t == nil {
		return 0
	}
	return len(t.entries)
}

// String tells how many tokens there are and nothing else, so that a set may reach a log by
// accident.
func (t *Tokens) String() string { return fmt.Sprintf("%d tokens (redacted)", t.size()) }

// GoString is String: %#v prints no digest either.
func (t *Tokens) GoString() string { return t.String() }

// checkSecret accepts visible ASCII: anything else cannot be sent in a header field as it stands.
func checkSecret(secret []byte) error {
	if len(secret) == 0 {
		return errors.New("it is empty")
	}
	if len(secret) > tokenBytesMax {
		return fmt.Errorf("it is longer than %d bytes", tokenBytesMax)
	}
	for _, c := range secret {
		if c <= ' ' || c > '~' {
			return errors.New("it contains white space, a control character or a byte outside ASCII")
		}
	}
	return nil
}

// NewLine returns the line of a new token with a random secret. scope is what follows the "@".
func NewLine(scope string, now time.Time) (string, error) {
	switch s, err := parseScope([]byte(scope)); {
	case err != nil:
		return "", err
	case s.grants.haveSubject():
		return "", errNoSubject
	case s.Expired(now):
		return "", errors.New("the token would have expired already")
	}
	return rand.Text() + "@" + scope, nil
}

// scopes yields those of the tokens and of the rules, in no order.
func (t *Tokens) scopes(yield func(*Scope) bool) {
	for _, scope := range t.byTicketID {
		if !yield(scope) {
			return
		}
	}
	for _, r := range t.rules {
		if !yield(&r.scope) {
			return
		}
	}
}
