package format

import "time"

// kvctl does not know the Go types of a table. So before it writes records, it stores them as a
// question under Reviews, and a running program stores its findings under Findings. Both are JSON.

// ReviewName stands among the marks in place of the name of an index, which cannot have braces.
// So the programs that watch the marks notice a question, and earlier releases ignore it.
const ReviewName = "{review}"

// ReviewTTL is how long a question or an answer stays if nobody deletes it.
const ReviewTTL = 2 * time.Minute

// Reviews returns the prefix of the questions, each a list of Candidates. An ID follows it.
func (l Layout) Reviews() string { return l.Marks(ReviewName) }

// Findings returns the key of the answer to a question, which is a list of Findings.
func (l Layout) Findings(id string) []byte {
	return []byte(l.Prefix + "b/" + ReviewName + "/" + id)
}

// Candidate is a record that kvctl wants to write.
type Candidate struct {
	Key     []byte         `json:"key"`
	Value   []byte         `json:"value"`
	Indexes map[int]string `json:"indexes,omitempty"` // Index.Label for the numbers in Value
}

// Finding is what is wrong with a Candidate.
type Finding struct {
	Candidate int `json:"candidate"` // its place in the question
	// Refusal says why the program cannot read the record. If it is empty, the program can, but the
	// record lists other index keys or amounts than its value has.
	Refusal string `json:"refusal,omitempty"`
}
