//go:build heavy && shells

package kvctl

import "testing"

func TestCompletionInFish(t *testing.T) {
	completesIn(t, "fish", "-c", `kvctl completion fish | source; complete -C "$LINE"`)
}

// compadd works only in the line editor, so the test puts a function in its place.
func TestCompletionInZsh(t *testing.T) {
	completesIn(t, "zsh", "-c", `autoload compinit; compinit -u; eval "$(kvctl completion zsh)"
		compadd() { print -- ${(P)2} }
		words=("${(@s: :)LINE}"); CURRENT=$#words; $_comps[kvctl]`)
}
