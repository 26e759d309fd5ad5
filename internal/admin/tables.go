package admin

import "strconv"

//	POST tables   a list of names, which may be empty for all tables; the answer is a list of
//	              TableReports

// TableReport has the figures of a table of package kvtable. They are not of one moment.
type TableReport struct {
	Name        string `json:"name"`
	Partitioned bool   `json:"partitioned"`
	Records     int64  `json:"records"`
	// Bytes are the keys and values of the records and their index entries, in one copy.
	Bytes int64 `json:"bytes"`
	// RecordsEstimated and BytesEstimated say that a figure comes from a part of the table.
	RecordsEstimated bool `json:"records_estimated"`
	BytesEstimated   bool `json:"bytes_estimated"`
	// Capped says that a partition was not counted to its end, so that both figures are too low.
	Capped bool `json:"capped"`

	Indexes []IndexReport `json:"indexes"`
	// Unreadable says that the list of indexes is in a format that the host does not know.
	Unreadable bool `json:"unreadable,omitempty"`

	// Largest are the few partitions with the most records, the largest first. They are the largest
	// within the share of all slots that Searched gives, from 0 to 1.
	Largest  []PartitionReport `json:"largest_partitions,omitempty"`
	Searched float64           `json:"searched,omitempty"`
}

// IndexReport is an index or a sum of a TableReport.
type IndexReport struct {
	Name string `json:"name"`
	Kind string `json:"kind"` // "index", "unique", "sum" or "search"
	// State is "ready", "building", "becoming unique" or "being dropped".
	State string `json:"state"`
	// Waiting counts the records that a program has yet to index, up to MaxWaiting.
	Waiting int `json:"waiting"`
}

// MaxWaiting is where IndexReport.Waiting stops.
const MaxWaiting = 1000

// PartitionReport is a partition of a TableReport.
type PartitionReport struct {
	Name    string `json:"name"`   // the first part of its IDs
	Prefix  string `json:"prefix"` // of the keys of its records
	Records int64  `json:"records"`
	Bytes   int64  `json:"bytes"`

	BytesEstimated bool `json:"bytes_estimated"`
	Capped         bool `json:"capped"` // it has at least that many records
}

// Figure marks the text of a figure that is an estimate, or too low.
func Figure(text string, estimated, capped bool) string {
	switch {
	case capped:
		return "over " + text
	case estimated:
		return "about " + text
	}
	return text
}

// Backlog words Waiting, or returns "" if no record waits.
func (x IndexReport) Backlog() string {
	switch x.Waiting {
	case 0:
		return ""
	case 1:
		return "1 record to index"
	}
	return Figure(strconv.Itoa(x.Waiting), false, x.Waiting >= MaxWaiting) + " records to index"
}
