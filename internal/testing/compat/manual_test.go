package compat

import (
	"archive/zip"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// repository is the path from this package to the root of the repository.
const repository = "../../.."

// manual returns the files with an extension from the last release's manual and examples, by their paths.
func manual(t *testing.T, extension string) map[string]string {
	t.Helper()
	archive, err := zip.OpenReader("testdata/manual.zip")
	noError(t, err)
	defer archive.Close()
	return readFiles(t, archive, extension)
}

// sources returns today's files with an extension below a folder of the repository, without the tests.
func sources(t *testing.T, dir, extension string) map[string]string {
	t.Helper()
	return readFiles(t, os.DirFS(path.Join(repository, dir)), extension)
}

func readFiles(t *testing.T, tree fs.FS, extension string) map[string]string {
	t.Helper()
	files := map[string]string{}
	noError(t, fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != extension || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		files[name] = string(text)
		return err
	}))
	if len(files) == 0 {
		t.Fatalf("found no %s files", extension)
	}
	return files
}

// mentions returns the first group of every match of a pattern, sorted and without duplicates.
func mentions(pattern, text string) []string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return slices.Compact(slices.Sorted(slices.Values(found)))
}

// joined returns the texts of all files as one text.
func joined(files map[string]string) string {
	var all strings.Builder
	for _, text := range files {
		all.WriteString(text + "\n")
	}
	return all.String()
}

// A checklist reports the items of the manual that no longer exist.
type checklist struct {
	t       *testing.T
	checked int
}

// newChecklist returns a checklist that fails the test if it gets too few items. Otherwise a new layout of the manual
// could make the test pass without checking anything.
func newChecklist(t *testing.T, minItems int) *checklist {
	c := &checklist{t: t}
	t.Cleanup(func() {
		t.Logf("checked %d items", c.checked)
		if c.checked < minItems {
			t.Errorf("expected at least %d items in the manual. Adapt the test to the manual's layout", minItems)
		}
	})
	return c
}

func (c *checklist) require(exists bool, item string) {
	c.t.Helper()
	c.checked++
	if !exists {
		c.t.Errorf("the manual of the last release shows %s, which no longer exists. Restore it", item)
	}
}

func TestDocumentedRoutesStay(t *testing.T) {
	list := newChecklist(t, 8)
	pages := manual(t, ".md")
	text := pages["docs/use/serve.md"] + pages["docs/reference/serving-and-export.md"]
	server := joined(sources(t, "internal/workflow/serve", ".go"))

	for _, route := range mentions("`(/[a-z][a-z0-9/]*)`", text) {
		list.require(strings.Contains(server, `"`+route+`"`), "the route "+route)
	}
}

func TestDocumentedJobFieldsStay(t *testing.T) {
	list := newChecklist(t, 500)
	today := map[string]nn.Field{}
	for key, field := range jobFields() {
		// The pages list fields under the name of their layer or loss, and leave out its class.
		if _, rest, inEntry := strings.Cut(key, " "); inEntry {
			key = rest
		}
		field.Values = slices.Concat(field.Values, today[key].Values)
		today[key] = field

		// The mappings that several formats share, such as the fields of a split, are listed once and without the format.
		if _, path, inEntry := strings.Cut(key, ": "); inEntry && strings.Contains(path, ".") {
			_, inner, _ := strings.Cut(path, ".")
			today["mapping: "+path], today["mapping: "+inner] = field, field
		}
	}
	for _, entry := range (job.Reader{}).Catalogue() {
		today[entry.Name+": "] = nn.Field{}
	}

	heading := regexp.MustCompile("^\\*\\*`(?:format: )?(\\w+)`\\*\\*")
	bullet := regexp.MustCompile("^- ((?:`[\\w.]+`(?:, )?)+)(?: \\(([^;)]*))?")
	for _, block := range mentions(`(?s)<!-- begin (.*?)<!-- end`, joined(manual(t, ".md"))) {
		prefix := ""
		if strings.HasPrefix(block, "every layer") {
			prefix = "layer: "
		} else if strings.HasPrefix(block, "mappings") || strings.HasPrefix(block, "files") {
			prefix = "mapping: "
		}

		for line := range strings.Lines(block) {
			if m := heading.FindStringSubmatch(line); m != nil {
				prefix = m[1] + ": "
				_, exists := today[prefix]
				list.require(exists, "the entry "+m[1])
			}
			m := bullet.FindStringSubmatch(line)
			if m == nil {
				continue
			}

			for _, name := range mentions("`([\\w.]+)`", m[1]) {
				field, exists := today[prefix+name]
				list.require(exists, "the field "+prefix+name)
				for _, value := range mentions("`([\\w.]+)`", m[2]) {
					list.require(slices.Contains(field.Values, value), "the value "+value+" of "+prefix+name)
				}
			}
		}
	}
}
