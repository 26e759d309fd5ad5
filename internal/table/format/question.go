package format

import (
	"encoding/json"
	"time"
)

// Questions returns the key of the table's Questions. It expires soon after the last one was asked.
// They are not in the roster, because v0.9 would drop them whenever it renews its entry.
func (l Layout) Questions() []byte { return []byte(l.Prefix + "b/questions") }

// Questions lists what the builds that are starting ask the other builds of a table.
type Questions []Question

// Question is asked by a build that would give a stored record other keys in an index. It wants to
// know whether the other builds that declare the index would give the record those keys too.
type Question struct {
	Index string `json:"index"`
	ID    []byte `json:"id"`    // the ID of the record
	Value string `json:"value"` // a hash of the record's value
	Keys  string `json:"keys"`  // a hash of the keys that the asking build gives the record

	Asked time.Time `json:"asked"`
	// Answers has the answer of each build that has seen the question, by its executable's hash.
	Answers map[string]Opinion `json:"answers,omitempty"`
}

// Opinion is what one build says to a Question.
type Opinion struct {
	Agrees bool `json:"agrees,omitempty"`
	// Accepted says that a start of the answering build has been accepted.
	Accepted bool `json:"accepted,omitempty"`
}

// Find returns the stored question that asks the same as q, or nil.
func (all Questions) Find(q Question) *Question {
	for i, other := range all {
		isAboutSame := other.Index == q.Index && string(other.ID) == string(q.ID)
		if isAboutSame && other.Value == q.Value && other.Keys == q.Keys {
			return &all[i]
		}
	}
	return nil
}

// DecodeQuestions decodes the value of Layout.Questions. A garbled value counts as empty, and the
// waiting builds ask again.
func DecodeQuestions(value []byte) (all Questions) {
	if json.Unmarshal(value, &all) != nil {
		return nil
	}
	return all
}

// Encode undoes DecodeQuestions.
func (all Questions) Encode() []byte {
	value, _ := json.Marshal(all) // it has only bools, texts and times of the cluster
	return value
}
