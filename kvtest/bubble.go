package kvtest

import (
	"testing"
	"testing/synctest"
)

// Bubble runs f in virtual time. It is Test of testing/synctest.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}
