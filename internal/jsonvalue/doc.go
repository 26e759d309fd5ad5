// Package jsonvalue encodes the records of tables and the values of jobs. It produces the same
// bytes as encoding/json, but refuses a value that would come back changed. It also tells in which
// fields two types differ (Compare), or a type and a text (Misfit), and which values a new type may
// misread (History.Doubts). It finds the flaws for which other readers refuse a text (AddedFlaw).
//
// These differences do not count as a change, because programs rely on them:
//
//   - Fields that are tagged `json:"-" kv:"-"` are left out, and so are locks. An unexported field
//     needs only one of these tags, and a func, a channel or an XXX_ field only the first.
//   - An empty slice or map may come back as nil.
//   - What an interface holds comes back in the types of JSON, for example 7 as a float64.
//   - A type that decodes itself decides what it keeps, as time.Time drops the name of its zone.
package jsonvalue
