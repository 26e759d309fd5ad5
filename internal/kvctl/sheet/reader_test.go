package sheet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"
)

// describeFile returns the columns and rows of a file, or its error.
func describeFile(content string) string {
	table, err := Inspect(strings.NewReader(content))
	if err != nil {
		return "error: " + err.Error()
	}
	var text string
	for _, c := range table.Columns {
		text += fmt.Sprintf("%s:%d%s ", c.Name, c.Kind, c.Doubt)
	}
	for row, err := range table.Rows() {
		if err != nil {
			return "late error: " + err.Error()
		}
		text += strings.TrimPrefix(fmt.Sprintf("%#v", row), "[]interface {}")
	}
	return text
}

func inUTF16(text string, order binary.ByteOrder) string {
	var b bytes.Buffer
	_ = binary.Write(&b, order, utf16.Encode([]rune(text)))
	return b.String()
}

const cleanFile = "name,zip,n,price,paid\nJürgen,01234,7,1234.50,true\n\"Lee, A\",99999,,9.5,false\n"

func TestFilesAsPeopleSaveThemGiveTheCleanResult(t *testing.T) {
	want := `name:0 zip:0 n:1 price:2 paid:3 {"Jürgen", "01234", 7, "1234.50", true}` +
		`{"Lee, A", "99999", interface {}(nil), "9.5", false}`
	const german = "name;zip;n;price;paid\r\nJürgen;01234;7;1.234,50;TRUE\r\nLee, A;99999;;9,5;FALSE\r\n"
	tabs := strings.ReplaceAll(german, ";", "\t")
	for name, content := range map[string]string{
		"clean":            cleanFile,
		"no last line end": strings.TrimSpace(cleanFile),
		"byte-order mark":  "\ufeff" + cleanFile,
		"apostrophes":      "\ufeff" + strings.Replace(cleanFile, "01234", "'01234", 1),
		"decimal commas":   german,
		"tabs":             tabs,
		"bars":             "name|zip|n|price|paid\nJürgen|01234|7|1234.50|true\nLee, A|99999||9.5|false\n",
		"UTF-16":           inUTF16("\ufeff"+tabs, binary.LittleEndian),
		"UTF-16, big end":  inUTF16("\ufeff"+cleanFile, binary.BigEndian),
		"named separator":  "sep=;\r\n" + german,
		"empty rows":       "\n,,,,\n" + strings.ReplaceAll(cleanFile, "\n", "\n\n,,,,\n  \n"),
		"empty columns":    strings.ReplaceAll(german, "\r", ";;\r"),
		"spaces": "name, zip, n, price, paid\nJürgen, 01234, 7, 1234.50, true\n" +
			"\"Lee, A\", 99999, , 9.5, false\n",
	} {
		if got := describeFile(content); got != want {
			t.Errorf("%s:\n got: %s\nwant: %s", name, got, want)
		}
	}
}

func TestFilesThatNeedAGuessNameTheCause(t *testing.T) {
	for content, want := range map[string]string{
		"":                         "is empty",
		"Prices\n\n" + cleanFile:   "title",
		"Prices,,,,\n" + cleanFile: "title",
		",Prices,,,\n" + cleanFile: "title",
		"Prices\na;b\n1;2\n":       "title",
		"Prices, May\na;b\n1;2\n":  "title",
		"price\n9,50\n10,20\n":     "decimal comma",
		"a,price\nx,9,50\n":        "decimal comma",
		"a,b\n1\n":                 "line 2 has 1 cells",
		"a,b\n1,5\" disk\n":        "needs quotes",
		"name\nJ\xfcrgen\n":        "line 2 is no UTF-8",
		"a,b\r1,2\r":               "Macintosh",
		"PK\x03\x04":               "workbook",
		"a\x00,\x00b\x00":          "UTF-16",
		"a,b\nx,\"9,50\"\n":        "decimal commas",
		"a,b\nx,\"1,234\"\n":       "decimals or thousands",
		"a;b\nx;1.234\n":           "decimals or thousands",
		"a,b\nx,\"1,234.50\"\n":    "formatted",
		"a;b\nx;9,50 €\n":          "formatted",
		"a;b\nx;1\u00a0234,50\n":   "formatted",
		"a,b\nx,$9.50\n":           "formatted",
		"a,b\nx,15%\n":             "formatted",
	} {
		if got := describeFile(content); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %q", content, got, want)
		}
	}
}

func TestTextsThatResembleNumbersStayAsTheyAre(t *testing.T) {
	for _, cell := range []string{"007", "+4930123", "10.100.100.100", "555 123 456", "12e4", "'7"} {
		want := fmt.Sprintf(`a:0 b:0 {"x", %q}`, cell)
		if got := describeFile("a;b\nx;" + cell); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzInspect(f *testing.F) {
	f.Add(cleanFile)
	f.Add("sep=;\na;b\n1,5;\"\n")
	f.Fuzz(func(t *testing.T, content string) {
		if got := describeFile(content); strings.HasPrefix(got, "late error: line") {
			t.Errorf("Inspect has missed a fault: %s", got)
		}
	})
}
