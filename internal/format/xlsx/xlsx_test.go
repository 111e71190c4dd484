package xlsx

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// read returns the rows of a workbook with one sheet.
func read(sheet string) (all [][]string, err error) {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range map[string]string{
		"_rels/.rels":                `<Relationships><Relationship Type="a/officeDocument" Target="xl/workbook.xml"/></Relationships>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="1" Type="a/worksheet" Target="/xl/S.xml"/></Relationships>`,
		"xl/workbook.xml":            `<workbook><sheets><sheet name="S" id="1"/></sheets></workbook>`,
		"xl/s.xml":                   sheet,
	} {
		w, _ := z.CreateHeader(&zip.FileHeader{Name: name}) // in memory
		_, _ = io.WriteString(w, text)
	}
	_ = z.Close()
	book, err := Open(bytes.NewReader(b.Bytes()), int64(b.Len()), 0)
	if err != nil {
		return nil, err
	}
	rows, err := book.Rows(book.Sheets[0])
	for err == nil && len(all) < 100 {
		var fields []string
		if fields, err = rows.Next(); err == nil {
			all = append(all, slices.Clone(fields))
		}
	}
	return all, err
}

// Any text that encoding/xml escapes reads back, in any column.
func TestRandomTexts(t *testing.T) {
	random, alphabet := rand.New(rand.NewPCG(1, 2)), []rune("a<>&\"' \n\t;#ü中😀]")
	for range 200 {
		text := make([]rune, 1+random.IntN(12))
		for i := range text {
			text[i] = alphabet[random.IntN(len(alphabet))]
		}
		var escaped strings.Builder
		_ = xml.EscapeText(&escaped, []byte(string(text)))
		column := random.IntN(26)
		got, err := read(fmt.Sprintf(`<worksheet><sheetData><row><c r="A%c1" t="inlineStr"><is><t>%s</t></is></c></row></sheetData></worksheet>`, 'A'+column, &escaped))
		if want := append(make([]string, 26+column), string(text)); err != io.EOF || len(got) != 1 || !slices.Equal(got[0], want) {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
}

const unusual = `<?xml version="1.0"?><!-- a > b --><x:worksheet><x:sheetData><x:row r='2'><x:c><x:v>0.10000000000000001</x:v></x:c><x:c/>
<x:c t = 'inlineStr'><x:is><x:r><x:t>a_x000D_
</x:t></x:r><x:r><x:t><![CDATA[<b>&amp;]]></x:t></x:r><x:rPh><x:t>no</x:t></x:rPh></x:is></x:c></x:row><x:row r="4"><x:c r="B4" t="b"><x:v>0</x:v></x:c></x:row>
<x:row r="9"/></x:sheetData><x:mergeCells><x:mergeCell ref="A2:A3"/></x:mergeCells></x:worksheet>`

func TestUnusualXML(t *testing.T) {
	got, err := read(unusual)
	if want := `[["0.1" "" "a\n<b>&amp;"] ["0.1"] ["" "False"]]`; fmt.Sprintf("%q", got) != want || err != io.EOF {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
	for end := range len(unusual) {
		if _, err := read(unusual[:end]); err == io.EOF {
			t.Fatalf("a sheet that is cut after %d bytes reads as complete", end)
		}
	}
}

// Models have been trained on these values, so they must not change. encoding/xml would turn the carriage returns into
// line feeds or drop them, and would reject the vertical tab.
func TestControlCharactersAreKept(t *testing.T) {
	for stored, want := range map[string]string{"a_x000D_\r\nb": "a\r\nb", "a\rb": "a\rb", "a\vb": "a\vb"} {
		got, err := read(`<worksheet><sheetData><row><c t="inlineStr"><is><t>` + stored + `</t></is></c></row></sheetData></worksheet>`)
		if err != io.EOF || len(got) != 1 || !slices.Equal(got[0], []string{want}) {
			t.Errorf("%q: got %q, %v; want %q", stored, got, err, want)
		}
	}
}

func TestKindOfCode(t *testing.T) {
	for code, want := range map[string]numberKind{"General": plainNumber, `0.0 "days"`: plainNumber, "[Red]0.00E+00": plainNumber, "[h]:mm": duration, "@": plainNumber,
		`[$-409]d\-mmm\-yy;@`: date, "mmm": date, "yyyy-mm-dd hh:mm:ss.000": date, "h:mm AM/PM": clock,
		"yyyy-mm-dd hh:00": date, "d/m h:00": date, "yyyy-mm-01": date, "hh:00": clock, "ss.00": clock, "0.00 USD": plainNumber, "0 km/h": plainNumber, "0;-0;dash": plainNumber, "00:00": plainNumber} {
		if got := kindOfCode(code); got != want {
			t.Errorf("%s is of kind %d, want %d", code, got, want)
		}
	}
}

func FuzzSheet(f *testing.F) {
	f.Add(unusual)
	f.Fuzz(func(t *testing.T, sheet string) {
		rows, _ := read(sheet)
		if slices.ContainsFunc(rows, func(row []string) bool { return len(row) > maxColumns }) {
			t.Error("a row is wider than a sheet")
		}
	})
}
