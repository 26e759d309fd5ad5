package survey

import "fmt"

// Encrypts reports whether any node encrypts its data. To say no, it needs the answers of all
// primaries, as a backup does.
func (r Result) Encrypts() (bool, error) {
	for _, answer := range r.Answers {
		if answer.KeyID != "" && answer.KeyID != NoKey {
			return true, nil
		}
	}
	for _, g := range r.View.Groups {
		if err := r.Answers[g.Primary.Node].Err; err != nil {
			return false, fmt.Errorf("asking %s whether it encrypts its data: %w", g.Primary.Node,
				err)
		}
	}
	return false, nil
}
