package sheet

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// This file finds out what the columns of a CSV file hold.

// Column is a column of a Table.
type Column struct {
	Name string
	Kind Kind
	// Doubt is set for Texts that look like numbers or dates, but cannot be read without a guess.
	Doubt string

	hasDecimalCommas bool
}

// Kind is what all cells of a column hold, apart from the empty ones.
type Kind int

// The kinds. Only among Texts is an empty cell a value.
const (
	Texts    Kind = iota
	Integers      // that fit an int64. Codes such as 007 are Texts
	Decimals      // they stay strings, with a point, and so keep all their digits
	Bools
	Times // a date and a time of day, as in ISO 8601. They stay strings
)

var (
	pointNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+([eE][-+]\d+)?)?$`)
	commaNumber = regexp.MustCompile(`^-?(0|[1-9]\d*|[1-9]\d{0,2}(\.\d{3})+)(,\d+)?$`)
	// eitherWay matches the numbers in which the sign may mark decimals or thousands.
	eitherWay = regexp.MustCompile(`^-?[1-9]\d{0,2}[.,]\d{3}$`)
	// formatted matches numbers with decimal commas, groups of digits, a currency or a percent sign.
	formatted = regexp.MustCompile(`^[-−(]?(\p{Sc}\p{Zs}?)?-?` +
		`(\d+|\d{1,3}([,'’\x{a0}\x{202f}]\d{3})+|\d{1,3}([. ]\d{3})+,\d+)([.,]\d+)?` +
		`(\p{Zs}?[\p{Sc}%])?\)?$`)
	// localDate matches dates that begin with the day or the month, and may have a time.
	localDate = regexp.MustCompile(`^\d\d?([./-]\d\d?[./-]\d{4}|/\d\d?/\d\d)(,? \d\d?:\d\d.*)?$`)
	isoTime   = regexp.MustCompile(`^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?` +
		`(Z|[-+]\d\d(:?\d\d)?)?$`)
)

// survey counts the cells of a column by what they can be.
type survey struct {
	cells, integers, bools, times int
	withPoint, withComma          int // numbers, if that is the decimal sign
	formatted, localDates         int

	isSignClear bool   // some number has a sign that cannot mark thousands
	eitherWay   string // a number whose sign can
	unusual     string // a formatted number that is no plain one
}

func (s *survey) add(cell string) {
	cell = strings.TrimSpace(cell)
	if cell == "" {
		return
	}
	s.cells++
	count := func(counter *int, fits bool) {
		if fits {
			*counter++
		}
	}
	n, err := strconv.ParseInt(cell, 10, 64)
	isPlain := pointNumber.MatchString(cell)
	count(&s.integers, err == nil && strconv.FormatInt(n, 10) == cell)
	count(&s.bools, strings.EqualFold(cell, "true") || strings.EqualFold(cell, "false"))
	count(&s.times, isoTime.MatchString(cell))
	count(&s.localDates, localDate.MatchString(cell))
	count(&s.withPoint, isPlain)
	count(&s.withComma, commaNumber.MatchString(cell))
	isFormatted := isPlain || formatted.MatchString(cell)
	count(&s.formatted, isFormatted)
	if isFormatted && !isPlain && strings.Trim(cell, "-.0123456789") != "" {
		s.unusual = cmp.Or(s.unusual, cell)
	}
	if eitherWay.MatchString(cell) {
		s.eitherWay = cmp.Or(s.eitherWay, cell)
	} else if isFormatted && strings.ContainsAny(cell, ".,") {
		s.isSignClear = true
	}
}

// decide sets the kind of a column. Spreadsheets that write decimal commas separate cells with
// semicolons or tabs. In other files, "1,2" is as likely a list.
func (s survey) decide(c *Column, separator rune) {
	mayHaveCommas := separator == ';' || separator == '\t'
	isUnclear := s.eitherWay != "" && !s.isSignClear
	switch s.cells {
	case 0:
	case s.integers:
		c.Kind = Integers
	case s.bools:
		c.Kind = Bools
	case s.times:
		c.Kind = Times
	case s.localDates:
		c.Doubt = fmt.Sprintf("column %s has dates that begin with the day or the month", c.Name)
	case s.withPoint:
		if isUnclear && separator == ';' {
			c.Doubt = s.signDoubt(c)
			return
		}
		c.Kind = Decimals
	case s.withComma:
		switch {
		case s.unusual == "": // such as addresses of networks
		case isUnclear:
			c.Doubt = s.signDoubt(c)
		case mayHaveCommas:
			c.Kind = Decimals
			c.hasDecimalCommas = true
		default:
			c.Doubt = fmt.Sprintf("column %s has lists, or numbers with decimal commas, such as %q",
				c.Name, s.unusual)
		}
	case s.formatted:
		if s.unusual != "" {
			c.Doubt = fmt.Sprintf("column %s has formatted numbers such as %q", c.Name, s.unusual)
		}
	}
}

func (s survey) signDoubt(c *Column) string {
	return fmt.Sprintf("column %s has numbers such as %q, whose sign may mark decimals or thousands",
		c.Name, s.eitherWay)
}

// value returns a cell of the column.
func (c Column) value(cell string) any {
	if c.Kind == Texts {
		return cell
	}
	cell = strings.TrimSpace(cell)
	switch {
	case cell == "":
		return nil
	case c.Kind == Integers:
		n, _ := strconv.ParseInt(cell, 10, 64)
		return n
	case c.Kind == Bools:
		return strings.EqualFold(cell, "true")
	case c.hasDecimalCommas:
		return strings.Replace(strings.ReplaceAll(cell, ".", ""), ",", ".", 1)
	}
	return cell
}
