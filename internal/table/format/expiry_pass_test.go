package format

import "testing"

func TestThePassWaitsForNoForgottenMigration(t *testing.T) {
	l := Layout{Prefix: Root + "visits/"}
	p := Program{Migrations: []string{"fill", "Expires.1"}}
	all := Migrations{Begun: []Migration{{Name: "fill"}}}
	if got := l.WaitOfExpiryPass(all, p); got.Migration != "visits/fill" {
		t.Errorf("got %+v, want a wait for the migration that has begun", got)
	}
	all.Tracked = Tracked{{Name: "fill", Forgotten: true}}
	if got := l.WaitOfExpiryPass(all, p); got.For != "" {
		t.Errorf("got %+v, want no wait", got)
	}
}
