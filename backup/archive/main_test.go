package archive_test

import (
	"testing"

	"ayder/test/testkit"
)

func TestMain(m *testing.M) {
	testkit.RunAtOnce(8)
	m.Run()
}
