package authority

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"ayder/internal/atomicfile"
)

// name is the base name of the authority's own files.
const name = "ca"

// writePair writes the certificate and the key of id. The key comes first and nobody else may read it; a file is
// complete as soon as it is there.
func writePair(dir, id string, cert *x509.Certificate, key *ecdsa.PrivateKey, replace bool) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the directory: %w", err)
	}
	keyFile, certFile := KeyFile(dir, id), CertFile(dir, id)
	for _, path := range []string{keyFile, certFile} {
		if !replace && exists(path) {
			return fmt.Errorf("%s: %w", path, fs.ErrExist)
		}
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode the key of %s: %w", id, err)
	}
	if err := writePEM(keyFile, "PRIVATE KEY", der, 0o600); err != nil {
		return err
	}
	return writePEM(certFile, "CERTIFICATE", cert.Raw, 0o644)
}

// writePEM replaces a file with one block, atomically.
func writePEM(path, kind string, der []byte, mode fs.FileMode) error {
	text := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	tmp := filepath.Join(filepath.Dir(path), ".new-"+rand.Text())
	return atomicfile.Write(modeFS(mode), path, tmp, text)
}

// modeFS is an atomicfile.FS whose files get exactly this mode, whatever the umask is. Until then they are private.
type modeFS fs.FileMode

func (m modeFS) WriteSynced(path string, parts ...[]byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Concat(parts...))
	return errors.Join(err, f.Chmod(fs.FileMode(m)), f.Sync(), f.Close())
}

func (modeFS) Rename(from, to string) error { return os.Rename(from, to) }

func (modeFS) Remove(path string) error { return os.Remove(path) }

// SyncDir does without the sync where there can be none: in a directory that may only be written to, and on some shared
// folders. A failure would leave a key without its certificate.
func (modeFS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err == nil {
		err = errors.Join(d.Sync(), d.Close())
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
