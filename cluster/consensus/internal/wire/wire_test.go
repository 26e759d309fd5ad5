package wire

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// What is wrong at a leader is wrong for who asked it from afar.
func TestErrorsKeepTheirIdentity(t *testing.T) {
	for _, want := range Sentinels {
		if err := ErrorOf(CodeOf(want), "text"); !errors.Is(err, want) {
			t.Errorf("%v became %v", want, err)
		}
	}
	if err := ErrorOf(CodeOf(errors.New("unheard of")), "text"); !errors.Is(err,
		cluster.ErrUnavailable) {
		t.Errorf("an unknown error became %v", err)
	}
	if err := ErrorOf(250, "of a later release"); !errors.Is(err, cluster.ErrUnavailable) {
		t.Errorf("an unknown code became %v", err)
	}
}
