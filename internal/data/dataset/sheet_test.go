package dataset

import (
	"archive/zip"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

// workbookOf returns a workbook with one sheet. Cells are separated by |, and ' begins one of text.
func workbookOf(rows []string, afterCells string) string {
	var sheet, file strings.Builder
	for _, row := range rows {
		sheet.WriteString("<row>")
		for value := range strings.SplitSeq(row, "|") {
			if text, ok := strings.CutPrefix(value, "'"); ok {
				fmt.Fprintf(&sheet, `<c t="inlineStr"><is><t>%s</t></is></c>`, text)
			} else {
				fmt.Fprintf(&sheet, "<c><v>%s</v></c>", value)
			}
		}
		sheet.WriteString("</row>")
	}
	z := zip.NewWriter(&file)
	for name, text := range map[string]string{
		"_rels/.rels":             `<Relationships><Relationship Type="a/officeDocument" Target="workbook.xml"/></Relationships>`,
		"_rels/workbook.xml.rels": `<Relationships><Relationship Id="1" Type="a/worksheet" Target="s.xml"/></Relationships>`,
		"workbook.xml":            `<workbook><sheets><sheet name="S" id="1"/></sheets></workbook>`,
		"s.xml":                   "<worksheet><sheetData>" + sheet.String() + "</sheetData>" + afterCells + "</worksheet>",
	} {
		w, _ := z.CreateHeader(&zip.FileHeader{Name: name}) // in memory
		_, _ = io.WriteString(w, text)
	}
	_ = z.Close()
	return file.String()
}

// The text 3.000 is 3000 in a sheet whose texts have decimal commas. Numeric cells never change.
func TestSheetThousandsInText(t *testing.T) {
	const header, many = "'x|'y", 300 // more rows than are buffered
	for name, c := range map[string]struct {
		rows, merges string
		o            CSV
		want         string
	}{
		"comma":     {rows: header + " '-3.000|'2,5 2.125|'1.234.567 0.125|1", want: "-3000|2,5 2.125|1234567 0.125|1"},
		"no header": {rows: "'3.000|'2,5 1|2", o: CSV{Names: []string{"x", "y"}}, want: "3000|2,5 1|2"},
		"merged":    {rows: header + " '3.000|'2,5 |2", merges: `<mergeCell ref="A2:A3"/>`, want: "3000|2,5 3000|2"},
		"category":  {rows: header + " '3.000|'2,5", o: CSV{Columns: map[string]string{"x": core.ColCategory}}, want: "3.000|2,5"},
		"point":     {rows: header + " '3.000|'2.5", want: "3.000|2.5"},
		"both":      {rows: header + " '3.000|'2,5 '1.5|1", want: "3.000|2,5 1.5|1"},
		"late": {rows: header + strings.Repeat(" 1|'2,5", many) + " '3.000|2.125",
			want: strings.Repeat("1|2,5 ", many) + "3000|2.125"},
	} {
		root := writeTree(t, map[string]string{"t.xlsx": workbookOf(strings.Fields(c.rows), c.merges)})
		lines, err := readTable(t, root, "t.xlsx", c.o)
		if diff := cmp.Diff(strings.Fields("x|y "+c.want), lines); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}
