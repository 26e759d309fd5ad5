package main

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"strings"
)

// The sizes of a plot, in pixels, and the colour of its text.
const (
	plotWidth = 760
	plotFont  = 13
	plotText  = "#7a828c"
)

// plotColour is the colour of the i-th series: such ones, and such a grey for the text, that can be
// read on white as well as on black.
func plotColour(i int) string {
	c := []string{"#2f81f7", "#e8730c", "#1a9e55", "#b05ee6", "#d9405a", "#0f9ba8"}
	return c[i%len(c)]
}

// sketch is an SVG that is being written.
type sketch struct{ bytes.Buffer }

func newSketch(title string, left float64, height int) *sketch {
	s := &sketch{}
	fmt.Fprintf(s, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img" font-family="system-ui, sans-serif" font-size="%d">`+"\n",
		plotWidth, height, plotFont)
	fmt.Fprintf(s, "<title>%s</title>\n", escape(title))
	s.text(left, 24, "start", title, `font-weight="600" font-size="15"`)
	return s
}

func (s *sketch) end() []byte {
	s.WriteString("</svg>\n")
	return s.Bytes()
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text))
	return b.String()
}

func (s *sketch) text(x, y float64, anchor, text, more string) {
	fmt.Fprintf(s, `<text x="%.1f" y="%.1f" text-anchor="%s" fill="%s" %s>%s</text>`+"\n", x, y, anchor, plotText, more, escape(text))
}
