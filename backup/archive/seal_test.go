package archive

import "testing"

func TestWhatDoesNotDecodeIsNotUploaded(t *testing.T) {
	for name, encode := range map[string]func(plain, dst []byte) []byte{
		"no frame":    func(plain, dst []byte) []byte { return append(dst, plain...) },
		"other bytes": func(plain, dst []byte) []byte { return encoder().EncodeAll(plain[1:], dst) },
	} {
		if _, err := compress(encode, []byte("some frames"), []byte(magic)); err == nil {
			t.Error(name)
		}
	}
}
