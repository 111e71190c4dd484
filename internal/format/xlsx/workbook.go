// Package xlsx reads the sheets of an Excel workbook (.xlsx, .xlsm) as rows of text fields.
//
// A cell yields its stored value, and not the text that its number format would display. The format is used only to
// recognize dates and durations, and durations are returned in seconds. A formula yields its cached result. Cells that
// are merged across several rows repeat their value in each row.
//
// A workbook is a zip archive of XML files, which are called parts. Sheets are streamed, and only the table of shared
// strings is held in memory.
package xlsx

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These limits guard against zip bombs. A file in the archive may decompress to smallPart bytes or to maxRatio times
// its compressed size, whichever is larger. Files other than sheets are held in memory, so they also have a fixed
// limit: maxStrings bytes for the shared strings, and smallPart bytes for the rest.
const (
	smallPart  = 64 << 20
	maxRatio   = 200
	maxStrings = 1 << 30
)

// ErrNotWorkbook means that a file is a zip archive, but not an Excel workbook.
var ErrNotWorkbook = errors.New("is not an Excel workbook")

// Sheet describes a worksheet.
type Sheet struct {
	Name   string
	Hidden bool
	part   string
}

// Workbook is an open workbook.
type Workbook struct {
	// Sheets lists the worksheets, in the order of their tabs.
	Sheets []Sheet

	parts    map[string]*zip.File // parts maps the lowercase name of each file in the archive to that file.
	strings  []string
	styles   []numberKind
	date1904 bool
	stale    bool // stale is true if the program that wrote the workbook did not calculate its formulas.
	rules    rules.Version
}

// Open reads the list of sheets, the styles and the shared strings.
func Open(file io.ReaderAt, size int64, v rules.Version) (*Workbook, error) {
	archive, err := zip.NewReader(file, size)
	// Insecure paths are harmless here, because nothing is extracted to disk.
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) {
		return nil, fmt.Errorf("is an incomplete or corrupt Excel workbook or zip archive; copy it again (%w)", err)
	}
	w := &Workbook{parts: map[string]*zip.File{}, rules: v}
	for _, f := range archive.File {
		w.parts[partName("", strings.ReplaceAll(f.Name, `\`, "/"))] = f
	}
	_, top, err := w.relationships("")
	if err != nil {
		return nil, err
	}
	book := top["officeDocument"]
	if !strings.HasPrefix(path.Base(book), "workbook") || path.Ext(book) != ".xml" {
		return nil, ErrNotWorkbook
	}
	byID, byType, err := w.relationships(book)
	if err == nil {
		err = w.readSheets(book, byID)
	}
	if err == nil {
		err = w.readStyles(byType["styles"])
	}
	if err == nil {
		err = w.readStrings(byType["sharedStrings"])
	}
	return w, err
}

func corrupt(err error) error {
	return fmt.Errorf("is an incomplete or corrupt Excel workbook (%w); copy or save it again", err)
}

// partName resolves a reference relative to a folder in the archive, and returns the lowercase name of the target file.
func partName(folder, target string) string {
	if strings.HasPrefix(target, "/") {
		folder = ""
	}
	return unicode15.ToLower(path.Join("/", folder, target)[1:])
}

// open opens a file in the archive, unless its declared size exceeds the limit. The declared size can be trusted,
// because archive/zip fails if the file turns out to be larger.
func (w *Workbook) open(name string, limit uint64) (io.ReadCloser, error) {
	f := w.parts[name]
	if f == nil {
		return nil, corrupt(fmt.Errorf("its internal file %q is missing", name))
	}
	if size := f.UncompressedSize64; size > limit || size > smallPart && size/maxRatio > f.CompressedSize64 {
		return nil, fmt.Errorf("expands from %d bytes to %d MiB when it is decompressed, which is too large; save the table as CSV or Parquet", f.CompressedSize64, size>>20)
	}
	r, err := f.Open()
	if err != nil {
		return nil, corrupt(err)
	}
	return r, nil
}

// decode unmarshals a small XML file from the archive. It does nothing if the file is absent.
func (w *Workbook) decode(name string, into any) error {
	if w.parts[name] == nil {
		return nil
	}
	r, err := w.open(name, smallPart)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := xml.NewDecoder(r).Decode(into); err != nil {
		return corrupt(err)
	}
	return nil
}

// relationships returns the names of the files that a file in the archive links to. Worksheets are indexed by
// relationship ID, and all other files by relationship type.
func (w *Workbook) relationships(part string) (byID, byType map[string]string, err error) {
	var list struct {
		Relationship []struct {
			ID     string `xml:"Id,attr"`
			Type   string `xml:",attr"`
			Target string `xml:",attr"`
		}
	}
	folder, name := path.Split(part)
	err = w.decode(folder+"_rels/"+name+".rels", &list)
	byID, byType = map[string]string{}, map[string]string{}
	for _, r := range list.Relationship {
		if kind := path.Base(r.Type); kind == "worksheet" {
			byID[r.ID] = partName(folder, r.Target)
		} else {
			byType[kind] = partName(folder, r.Target)
		}
	}
	return byID, byType, err
}

func (w *Workbook) readSheets(part string, parts map[string]string) error {
	var book struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad bool `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	if err := w.decode(part, &book); err != nil {
		return err
	}
	w.date1904, w.stale = book.Properties.Date1904, book.Calculation.OnLoad
	for _, s := range book.Sheets {
		if parts[s.ID] != "" { // Skip chart sheets, which have no worksheet file.
			w.Sheets = append(w.Sheets, Sheet{Name: s.Name, Hidden: s.State != "" && s.State != "visible", part: parts[s.ID]})
		}
	}
	if len(w.Sheets) == 0 {
		return corrupt(errors.New("it has no worksheet"))
	}
	return nil
}

// numberKind is the meaning of a cell's numeric value, as implied by its number format.
type numberKind uint8

const (
	plainNumber numberKind = iota
	date                   // A date is stored as days since the workbook's epoch.
	clock                  // A clock value is stored like a date, but only its time of day is displayed.
	duration               // A duration is stored in days, and displayed as elapsed hours, minutes or seconds.
)

func (w *Workbook) readStyles(part string) error {
	type format struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	var styles struct {
		Formats []format `xml:"numFmts>numFmt"`
		Cells   []format `xml:"cellXfs>xf"`
	}
	err := w.decode(part, &styles)
	custom := map[int]numberKind{}
	for _, f := range styles.Formats {
		custom[f.ID] = kindOfCode(f.Code)
		if !w.rules.DatesMayHaveZeros() && custom[f.ID] != duration && hasDigitPlaces(f.Code) {
			custom[f.ID] = plainNumber
		}
	}
	for _, c := range styles.Cells {
		kind, ok := custom[c.ID]
		if !ok {
			kind = builtinKind(c.ID)
		}
		w.styles = append(w.styles, kind)
	}
	return err
}

// builtinKind classifies Excel's built-in number formats, which are listed in ECMA-376, part 1, section 18.8.30.
func builtinKind(id int) numberKind {
	switch {
	case 18 <= id && id <= 21, id == 32, id == 33, id == 45, id == 47:
		return clock
	case id == 46, id == 79:
		return duration
	case 14 <= id && id <= 22, 27 <= id && id <= 36, 50 <= id && id <= 58, 71 <= id && id <= 81:
		return date
	}
	return plainNumber
}

var (
	// decoration matches the parts of a number format that do not affect its meaning: literal text, colors and locales.
	decoration = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^\]]*\]|general`)
	elapsed    = regexp.MustCompile(`\[(h+|m+|s+)\]`)
	// unquotedUnit matches a number format whose unit was written without quotes, such as 0.00 USD. The unit's letters
	// must not be mistaken for date codes.
	unquotedUnit = regexp.MustCompile(`^[^:]*0[^:]*$`)
)

// hasDigitPlaces reports whether any section of a number format has a digit placeholder (0, # or ?), other than for
// fractions of a second.
func hasDigitPlaces(code string) bool {
	bare := decoration.ReplaceAllString(unicode15.ToLower(code), "")
	return strings.ContainsAny(bare, "#?") || strings.Contains(bare, "0") && !strings.Contains(bare, "s.0")
}

// kindOfCode classifies a custom number format by its first section, which applies to positive numbers. A zero does not
// rule out a date or a time, because formats such as hh:00 and ss.000 contain zeros.
func kindOfCode(code string) numberKind {
	code = unicode15.ToLower(code)
	switch bare, _, _ := strings.Cut(decoration.ReplaceAllString(code, ""), ";"); {
	case elapsed.MatchString(code):
		return duration
	case strings.ContainsAny(bare, "#?"), unquotedUnit.MatchString(bare) && !strings.Contains(bare, "s.0") && !strings.Contains(bare, "yy"):
		return plainNumber
	case strings.ContainsAny(bare, "dy"):
		return date
	case strings.ContainsAny(bare, "hs"):
		return clock
	case strings.Contains(bare, "m"):
		return date
	}
	return plainNumber
}

func (w *Workbook) readStrings(part string) error {
	if w.parts[part] == nil {
		return nil
	}
	r, err := w.open(part, maxStrings)
	if err != nil {
		return err
	}
	defer r.Close()
	s := newScanner(r)
	for s.next() && !s.ends("sst") {
		if s.opens("si") {
			w.strings = append(w.strings, s.richText("si"))
		}
	}
	if s.err == nil {
		_, s.err = io.Copy(io.Discard, s.r) // Read to the end, so that archive/zip verifies the checksum.
	}
	if s.err != nil {
		return corrupt(s.err)
	}
	return nil
}
