package cli

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// sent runs a command against a server that quotes the request's body. The input arrives byte by byte.
func sent(t *testing.T, command, input string) (out string, code int) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, `{"count":100,"body":"%x"}`, body)
	})
	var b bytes.Buffer
	code = Run(t.Context(), append(strings.Fields(command), "--json-answer", "--server", server), noEnv,
		Streams{In: iotest.OneByteReader(strings.NewReader(input)), Out: &b, Err: &b})
	out, _, _ = strings.Cut(b.String(), "appended 2 ")
	return out, code
}

const produceAtOnce = "produce t --partition 0 --idempotency-prefix p "

func TestFilesFromWindowsAreRead(t *testing.T) {
	const text = "\"Käse\"\n\"😀 上\"\n" // in UTF-16, 上 has a byte that is a newline
	for _, command := range []string{
		produceAtOnce + "--json", produceAtOnce + "--envelope", produceAtOnce + "--text",
		"query -", "join -", "pipeline create -", "schema add --type avro -",
	} {
		want, _ := sent(t, command, text)
		forms := []string{"\uFEFF" + text, text}
		if strings.HasPrefix(command, "produce") {
			forms = append(forms, strings.ReplaceAll(text, "\n", "\r\n"))
		}
		for _, form := range forms {
			for _, saved := range []string{form, inUTF16(binary.LittleEndian, form), inUTF16(binary.BigEndian, form)} {
				if got, code := sent(t, command, saved); code != 0 || got != want {
					t.Errorf("%s of %q: status %d: %s, want %s", command, saved, code, got, want)
				}
			}
		}
		for saved, cause := range map[string]string{
			"1\n\"K\xe4se\"": "line 2 is not UTF-8", "\xff\xfe\x00\x001\x00\x00\x00": "UTF-32",
			"\xff\xfe1\x002": "damaged", "\xff\xfe\x3d\xd8": "damaged",
		} {
			if got, code := sent(t, command, saved); code != 1 || !strings.Contains(got, cause) {
				t.Errorf("%s of %q: status %d: %s", command, saved, code, got)
			}
		}
	}
}

func TestOddLines(t *testing.T) {
	for _, c := range []struct{ command, input, body, said string }{
		{produceAtOnce + "--json", "1\n \t\n2\n", "1\n\n2\n", ""},
		{produceAtOnce + "--json", "[1,\r2]\n", "[1,\r2]\n", ""},
		{produceAtOnce + "--json", "1\r2\r", "", "carriage return alone"},
		{produceAtOnce, "a\r\n", `{"value":"a\r"}`, "--text converts it"},
		{"schema add --type proto -", inUTF16(binary.LittleEndian, "message M {}"), `"message M {}"`, ""},
		{"schema add --type proto -", "// M\rmessage M {}\r", `"// M\nmessage M {}\n"`, ""},
	} {
		got, _ := sent(t, c.command, c.input)
		if !strings.Contains(got, fmt.Sprintf("%x", c.body)) || !strings.Contains(got, c.said) {
			t.Errorf("%s of %q: %s", c.command, c.input, got)
		}
	}
}

func TestCAFileFromWindows(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	text := "\uFEFF" + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	for _, saved := range []string{text, inUTF16(binary.LittleEndian, text)} {
		file := filepath.Join(t.TempDir(), "ca.crt")
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, code := run(t, s.URL, "health", "--ca", file); code != 0 {
			t.Error(out)
		}
	}
}

func FuzzUTF16(f *testing.F) {
	f.Add(inUTF16(binary.LittleEndian, "a😀\uFFFD"))
	f.Add("\x3d\xd8a\x00")
	f.Fuzz(func(t *testing.T, rest string) {
		saved := "\xff\xfe" + rest
		text, err := toUTF8("", []byte(saved))
		if err == nil && (!utf8.Valid(text) || inUTF16(binary.LittleEndian, string(text)) != saved) {
			t.Errorf("%q is read as %q", saved, text)
		}
	})
}

func TestMistakesNameTheFlag(t *testing.T) {
	for command, want := range map[string]string{
		"topic create t --ttl 7":              `--ttl "7": want a duration like 500ms`,
		"kv put n k v --ttl 1us":              `--ttl "1us"`,
		"topic retention t --max-bytes 1,5GB": `--max-bytes "1,5GB": want a size in bytes`,
		"topic create t --partitions x":       `--partitions "x": must be a non-negative integer`,
		"consume t --partition 99999999999":   `--partition "99999999999": the number is too large`,
		"consume t --offset end":              `--offset "end" is not`,
		"consume t --since 31.1.":             `--since "31.1." is not`,
		"consume t --retry 5":                 `--retry "5": want a duration`,
		"group list -o yaml":                  `--output "yaml" is not`,
		"topic grow t many":                   `PARTITIONS "many" is not`,
		"produce t --whole --envelope":        "--whole cannot be combined",
	} {
		if out, code := sent(t, command, ""); code != exitUsage || !strings.Contains(out, want) {
			t.Errorf("%s: status %d: %s", command, code, out)
		}
	}
}

func TestHeartbeatsAreIgnored(t *testing.T) {
	out, code := run(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "\n {\"progress\":{}}\n\n  {\"progress\":{}}\n {\"ok\":true}\n\n")
	}), "query", os.DevNull)
	if code != 0 || strings.Contains(out, "progress") || !strings.HasSuffix(out, "{\"ok\":true}\n") {
		t.Errorf("status %d: %q", code, out)
	}
}

// refusing is a network in which nothing listens.
type refusing struct{ tries *int }

func (r refusing) RoundTrip(*http.Request) (*http.Response, error) {
	*r.tries++
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func TestReadsDoNotWaitForServersThatAreDown(t *testing.T) {
	for command, waits := range map[string]bool{
		"topic list": false, "consume t -f": false, "kv get n k": false, "query -": false, "health": false,
		"topic list --retry 9s": true, "health --wait 9s": true, "produce t": true, "kv put n k v": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &session{ctx: t.Context(), getenv: noEnv}
			s.In, s.Err = strings.NewReader("1"), io.Discard
			c, rest, _ := findCommand(strings.Fields(command + " --server a,b"))
			flags, do := s.flags(c)
			if flags.Parse(rest) != nil || s.setUp(flags) != nil {
				t.Fatal(command)
			}
			tries, began := 0, time.Now()
			s.client.options.Transport = refusing{&tries}
			err := do(s, flags.Args())
			waited := time.Since(began) > 0
			if waited != waits || tries < 2 || !strings.Contains(fmt.Sprint(err), "is the server running?") {
				t.Errorf("%s: %d tries in %v: %v", command, tries, time.Since(began), err)
			}
		})
	}
}

func TestHealthSaysThatItIgnoresRetry(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	defer s.Close()
	if out, code := run(t, s.URL, "health", "--retry", "5s"); code != 0 || !strings.Contains(out, "use --wait") {
		t.Errorf("%d: %s", code, out)
	}
}

func TestSeparatorsStandForThemselves(t *testing.T) {
	for typed, meant := range map[string]string{
		`\t`: "\t", `|\x1f`: "|\x1f", `\xfe`: "\xfe", "\xfe": "\xfe", `\`: `\`, `\\`: `\\`, `\n`: `\n`,
		`"\t"`: "\"\t\"",
	} {
		if got, _ := sent(t, "produce t --key-separator "+typed, "k"+meant+"v"); !strings.Contains(got, `"76"`) {
			t.Errorf("%q: %s", typed, got)
		}
	}
}
