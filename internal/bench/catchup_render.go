package main

import "strings"

// catchupTable has a row for each work and store that was measured.
func (r *results) catchupTable() string {
	rows := [][]string{{"Work", "Store", "Sender, s", "Receiver, s", "Afterwards, s", "Network, MB",
		"Wall time, s"}}
	columns := []string{senderFigure, receiverFigure, afterwardsFigure, fetchedFigure, wallFigure}
	var names []string
	for _, task := range catchupTasks() {
		for _, size := range catchupSizes() {
			w := size.work(task)
			if r.Works[w.name] == nil {
				continue
			}
			title := sentence(w.title)
			for _, lane := range r.Works[w.name].Order {
				row := []string{title, storeNames[lane]}
				for _, figure := range columns {
					row = append(row, r.medianCell(ref{w.name, lane, figure}, rate))
				}
				rows = append(rows, row)
				names = append(names, w.name)
				title = ""
			}
		}
	}
	if len(names) == 0 {
		return unpublished
	}
	var b strings.Builder
	table(&b, rows)
	return b.String() + "\n" + r.origins("Rows", names)
}
