//go:build heavy || peers

package main

import (
	"strings"
	"testing"
)

// smokeCatchup wants a full sync to carry the table, and a return to take some time.
func smokeCatchup(t *testing.T, store string) {
	kept := measureTiny(t, "catchup-long", store)
	for figure, least := range map[ref]float64{
		{"catchup-long-sync", store, fetchedFigure}:    4,
		{"catchup-long-sync", store, receiverFigure}:   0.01,
		{"catchup-long-rejoin", store, fetchedFigure}:  0.1,
		{"catchup-long-rejoin", store, receiverFigure}: 0.01,
	} {
		if s, _ := kept.of(figure); s.median < least {
			t.Errorf("%v is %g", figure, s.median)
		}
	}
	want := "| An old primary returns, with 50,000 long records | " + storeNames[store]
	if table := kept.catchupTable(); !strings.Contains(table, want) {
		t.Errorf("the table lacks %q:\n%s", want, table)
	}
}
