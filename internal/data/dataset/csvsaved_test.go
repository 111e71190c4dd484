package dataset

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const flats = `district,area,rent,floor
Köln,70.5,1250,2
Bonn,120,812.5,1
"Bad Honnef, Süd",55.25,3527,2
Köln,98,640,3
`

var flatsSection = map[string]any{"format": "csv", "train": "flats.csv", "target": "rent", "columns": map[string]any{"district": "category"}}

// flatsSaved are the same flats as people, Windows and spreadsheets save them.
func flatsSaved(t *testing.T) map[string]string {
	t.Helper()
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(flats) }
	encode := func(s string, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	semicolons := strings.NewReplacer(", ", ", ", ",", ";").Replace(flats)
	german := strings.NewReplacer(", ", ", ", ",", ";", ".", ",").Replace(flats)
	return map[string]string{
		"byte-order mark":       "\ufeff" + flats,
		"UTF-16":                encode(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(flats)),
		"windows-1252":          encode(charmap.Windows1252.NewEncoder().String(flats)),
		"decomposed accents":    norm.NFD.String(flats),
		"Windows line ends":     replace("\n", "\r\n"),
		"old Mac line ends":     replace("\n", "\r"),
		"no last line end":      strings.TrimSuffix(flats, "\n"),
		"semicolons":            semicolons,
		"tabs":                  strings.NewReplacer(", ", ", ", ",", "\t").Replace(flats),
		"decimal commas":        german,
		"thousands points":      strings.Replace(german, "3527", "3.527", 1),
		"thousands commas":      replace("3527", `"3,527"`, "1250", `"1,250"`),
		"thousands spaces":      strings.Replace(german, "3527", "3\u202f527", 1),
		"money":                 replace("1250", "$1250.00", "812.5", "$ 812.50", "3527", `"$3,527"`),
		"exponents":             replace("1250", "1.25E+03"),
		"whole with a point":    replace(",2\n", ",2.0\n", ",1\n", ",1.0\n"),
		"space before quotes":   replace(`"Bad`, ` "Bad`, ",55.25", " , 55.25"),
		"title":                 "Flats in 2024,,,\n\n" + flats,
		"separator line":        "sep=,\n" + flats,
		"notes":                 "# exported: 2024-05-01\n# rows: 4\n" + flats,
		"groups of columns":     "Where,,Money,\n" + flats,
		"two rows of names":     "Where,Size,Money,Height\n" + flats,
		"Markdown":              "```csv\n" + flats + "```\n",
		"rows of dashes":        replace("\nKöln,70", "\n---,---,---,---\nKöln,70"),
		"names in capitals":     replace("district,area,rent", "District,AREA, Rent "),
		"empty rows":            replace("\nKöln,98", "\n,,,\nKöln,98") + ",,,\n,,,\n",
		"row numbers":           replace("district,", ",district,", "\nKöln,70", "\n0,Köln,70", "\nBonn", "\n1,Bonn", "\n\"Bad", "\n2,\"Bad", "\nKöln,98", "\n3,Köln,98"),
		"separator at the end":  replace("\n", ",\n"),
		"separator behind rows": replace("\nBonn,120,812.5,1\n", "\nBonn,120,812.5,1,,\n"),
	}
}

// However a table is saved, its records are the same.
func TestTablesAsSaved(t *testing.T) {
	records := func(t *testing.T, file string) (*nn.Batch, []string) {
		root := writeFiles(t, map[string][]byte{"flats.csv": []byte(file)})
		spec, m, _ := build(t, flatsSection, root)
		return all(t, open(t, spec, root, m, "")), m.Fit.Columns[0].Categories
	}
	want, categories := records(t, flats)
	for name, file := range flatsSaved(t) {
		t.Run(name, func(t *testing.T) {
			got, words := records(t, file)
			for i := range words {
				words[i] = norm.NFC.String(words[i])
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("records (-plain +saved):\n%s", diff)
			}
			if diff := cmp.Diff(categories, words); diff != "" {
				t.Errorf("categories (-plain +saved):\n%s", diff)
			}
		})
	}
}

// So are new records for a model of the plain table.
func TestNewTablesAsSaved(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"flats.csv": []byte(flats)})
	spec, m, _ := build(t, flatsSection, root)
	want := all(t, open(t, spec, root, m, ""))
	for name, file := range flatsSaved(t) {
		t.Run(name, func(t *testing.T) {
			root := writeFiles(t, map[string][]byte{"new.csv": []byte(file)})
			set, err := openRecords(t.Context(), spec, filepath.Join(root, "new.csv"), fitOf(m))
			if err != nil {
				t.Fatal(err)
			}
			defer set.Close()
			if diff := cmp.Diff(want, all(t, set), cmpopts.IgnoreFields(nn.Batch{}, "Targets")); diff != "" {
				t.Errorf("records (-plain +saved):\n%s", diff)
			}
		})
	}
}

// What has two meanings is an error, and what the error advises leads to the right one.
func TestDecimal(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("x;y\n1;3.527\n2;812\n3;2.410\n")})
	section := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "normalise_target": "none"}
	_, _, err := Build(t.Context(), decodeSpec(t, section), root)
	if want := "t.csv: column \"y\": the number \"3.527\" is ambiguous, and may be 3.527 or 3527; use `--set 'data.decimal=\".\"'` for 3.527, `--set 'data.decimal=\",\"'` for 3527"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	for decimal, want := range map[string][]float32{".": {3.527, 812, 2.41}, ",": {3527, 812, 2410}} {
		spec, m, _ := build(t, with(section, map[string]any{"decimal": decimal}), root)
		if got := all(t, open(t, spec, root, m, "")).Targets[0].F32; !cmp.Equal(got, want) {
			t.Errorf("decimal: %q gives %v, want %v", decimal, got, want)
		}
	}
}

// Words that mean missing among numbers may be words elsewhere.
func TestMissingWords(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("x,kind,y\n1,None,5\nN/A,?,6\n?,None,7\n-,a,8\n3,a,9\n")})
	section := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": map[string]any{"kind": "category"}, "missing": "mean", "normalise": "none"}
	spec, m, _ := build(t, section, root)
	if diff := cmp.Diff([]float32{1, 0, 1, 0, 2, 1, 0, 0, 2, 0, 1, 0, 2, 0, 0, 1, 3, 0, 0, 1}, all(t, open(t, spec, root, m, "")).Inputs[0].F32); diff != "" {
		t.Errorf("X (-want +got):\n%s", diff)
	}
}

// What is no record, or a word in another form, is told with what to do.
func TestRowsThatAreNoRecords(t *testing.T) {
	section := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": map[string]any{"kind": "category"}}
	for text, want := range map[string]string{
		"x,kind,y\nm,,€\n1,a,5\n2,b,6\n":              `line 2: column "x": "m" is not a number; remove the line if it holds units`,
		"x,kind,y\n-,,€\n1,a,5\n2,b,6\n":              `line 2: column "x" is missing ("-"); remove the line if it holds units`,
		"x,kind,y\n1,a,5\n2,b,6\nTotal,,11\n3,a,1\n":  `line 4: column "x": "Total" is not a number; remove the line if it sums up the others`,
		"kind,x,y\na,1,5\nb,2,6\nTotal:,,11\na,3,1\n": `line 4: column "x" is missing (""); remove the line if it sums up the others`,
		"x,kind,y\nn/a,a,5\n1,a,5\n2,b,6\n":           `line 2: column "x" is missing ("n/a"); fill it in`,
		"x,kind,y\nabout 3,a,5\n1,a,5\n2,b,6\n":       `line 2: column "x": "about 3" is not a number; correct it`,
	} {
		root := writeFiles(t, map[string][]byte{"t.csv": []byte(text)})
		if _, _, err := Build(t.Context(), decodeSpec(t, section), root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %v, want %s", text, err, want)
		}
	}
}

// Words are the same however wide their letters, however their accents are stored and
// whatever fills a field behind them.
func TestWordsInOtherForms(t *testing.T) {
	text := "kind,y\nrosé,1\n" + norm.NFD.String("rosé") + ",2\nＲ2,3\nR2,4\nR2\x00\x00,5\n"
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(text)})
	spec, m, _ := build(t, map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": map[string]any{"kind": "category"}}, root)
	if diff := cmp.Diff([]string{"R2", "rosé"}, m.Fit.Columns[0].Categories); diff != "" {
		t.Errorf("categories (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]float32{0, 1, 0, 1, 1, 0, 1, 0, 1, 0}, all(t, open(t, spec, root, m, "")).Inputs[0].F32); diff != "" {
		t.Errorf("X (-want +got):\n%s", diff)
	}
}

// Files of other programs are refused by what they are.
func TestForeignFiles(t *testing.T) {
	emptyZip := "PK\x05\x06" + strings.Repeat("\x00", 18)
	for name, c := range map[string]struct{ begin, want string }{
		"t.ods":     {"PK\x03\x04\x14\x00", "t.ods: the file is a spreadsheet in an unsupported format; save it as .xlsx or CSV"},
		"t.zip":     {"PK\x03\x04\x14\x00", "t.zip: the file is a zip archive; unpack it"},
		"t.arrow":   {"ARROW1", "t.arrow: the file is an Arrow file; convert it in Python: `pandas.read_feather(\"t.arrow\").to_parquet(\"t.parquet\")`"},
		"t.csv.bz2": {"BZh91AY&SY", "t.csv.bz2: the file is compressed with bzip2; unpack it, or compress it with gzip or zstd"},
	} {
		root := writeFiles(t, map[string][]byte{name: []byte(c.begin + strings.Repeat("\x00\xff", 50) + emptyZip)})
		for _, section := range []map[string]any{{"format": "csv", "train": name, "target": "y"}, {"format": "text", "train": name}} {
			if _, _, err := Build(t.Context(), decodeSpec(t, section), root); err == nil || err.Error() != c.want {
				t.Errorf("format %s: error %v, want %s", section["format"], err, c.want)
			}
		}
	}
}
