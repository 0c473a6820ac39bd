// Package pemfile reads certificates and keys, however an editor has saved them or a shell has joined them.
// encoding/pem passes over a block that it cannot read without a word, which leaves a chain without its issuer.
package pemfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"

	"ayder/internal/textfile"
)

var (
	// plain drops what encoding/pem stumbles over. It takes \n for a line break, as JSON and variables have it.
	plain = strings.NewReplacer("\r\n", "\n", "\r", "\n", `\n`, "\n", textfile.BOM, "", "\u00a0", " ")
	// boundary is the first or last line of a block, which must stand on a line of its own.
	boundary = regexp.MustCompile(`[ \t]*(-----(BEGIN|END) [A-Z0-9 ]+-----)[ \t]*\n?`)
	// commented is a line of a comment, or of a block that its owner has put out of use.
	commented = regexp.MustCompile(`(?m)^[ \t]*#.*\n?`)
)

// Read returns the text of a file in the form that encoding/pem wants.
func Read(files textfile.Files, path string) ([]byte, error) {
	file, err := files.Read(path)
	if err != nil {
		return nil, err
	}
	if file, err = textfile.ToUTF8(file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	text := commented.ReplaceAllString(plain.Replace(string(file)), "")
	return []byte(boundary.ReplaceAllString(text, "\n$1\n")), nil
}

// KeyPair is tls.LoadX509KeyPair for such files.
func KeyPair(files textfile.Files, certFile, keyFile string) (tls.Certificate, error) {
	chain, err := Read(files, certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(files, keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

// Damaged counts the blocks of a text from Read that are ignored, because they are cut off or malformed.
func Damaged(text []byte) int {
	n := max(bytes.Count(text, []byte("--BEGIN ")), bytes.Count(text, []byte("--END ")))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil || block.Type != "CERTIFICATE" {
			n--
		}
	}
	return n
}
