package fileformat

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

func gzipped(t *testing.T, text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, text); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestContentIsUnpacked(t *testing.T) {
	z, _ := zstd.NewWriter(nil)
	for file, want := range map[string]string{
		gzipped(t, "a\n") + gzipped(t, "b\n"): "a\nb\n", string(z.EncodeAll([]byte("a\n"), nil)): "a\n",
		"": "", "PK": "PK", "PAR1,PAR2\n": "PAR1,PAR2\n",
	} {
		r, _, err := Unpack(iotest.OneByteReader(strings.NewReader(file)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); string(got) != want || err != nil {
			t.Errorf("%q is read as %q: %v", file, got, err)
		}
	}
}

func TestOtherContainersAreNamed(t *testing.T) {
	var archive bytes.Buffer
	if err := tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: "a.csv"}); err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]string{
		"tar": gzipped(t, archive.String()), "gzip": gzipped(t, gzipped(t, "a")), "xz": "\xfd7zXZ\x00\x00",
		"bzip2": "BZh91AY&SY", ".xlsx": "PK\x03\x04",
	} {
		if _, _, err := Unpack(strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
