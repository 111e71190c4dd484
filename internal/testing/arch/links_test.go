package arch

import (
	"fmt"
	"go/ast"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

func repository() fs.FS { return os.DirFS("../../..") }

// prose returns a Markdown file without its fenced code blocks.
func prose(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository(), name)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?ms)^ *```.*?^ *```").ReplaceAllString(string(text), "")
}

// The guides for developers quote paths from the root of the repository.
func TestQuotedPathsExist(t *testing.T) {
	quoted := regexp.MustCompile("`((?:pkg|internal|cmd|bench|docs|proto|examples)/[a-z0-9_./-]+)`")
	pages, err := fs.Glob(repository(), "docs/development/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("docs/development has no pages: %v", err)
	}
	for _, name := range append(pages, "ARCHITECTURE.md", "docs/packages.md", "python/ARCHITECTURE.md", "CONTRIBUTING.md", "docs/use/go.md") {
		for _, m := range quoted.FindAllStringSubmatch(prose(t, name), -1) {
			if _, err := fs.Stat(repository(), path.Clean(m[1])); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// The last column of the tables in docs/development/guarantees-and-tests.md names tests, without the prefix Test.
func TestGuaranteesNameTests(t *testing.T) {
	exists := map[string]bool{}
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.test {
				exists[f.Name.Name] = true
			}
		}
	}
	quoted, found := regexp.MustCompile("`([A-Z][a-z]\\w*)[/`]"), 0
	for _, row := range regexp.MustCompile(`(?m)\|([^|\n]*)\|$`).FindAllStringSubmatch(prose(t, "docs/development/guarantees-and-tests.md"), -1) {
		for _, m := range quoted.FindAllStringSubmatch(row[1], -1) {
			if found++; !exists["Test"+m[1]] && !exists[m[1]] {
				t.Errorf("docs/development/guarantees-and-tests.md names the test %s, which does not exist", m[1])
			}
		}
	}
	if found == 0 {
		t.Error("docs/development/guarantees-and-tests.md names no tests")
	}
}

// Messages and comments name pages of the manual from the root of the repository.
func TestPagesNamedInGoExist(t *testing.T) {
	page := regexp.MustCompile(`\bdocs/[a-z/-]+\.md(#[a-z-]+)?`)
	err := fs.WalkDir(repository(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" {
			return err
		}
		text, err := fs.ReadFile(repository(), name)
		for _, link := range page.FindAllString(string(text), -1) {
			if err := follow(link); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// follow returns an error unless the page of a link exists, and has its anchor as a heading or an id.
func follow(link string) error {
	name, anchor, _ := strings.Cut(link, "#")
	text, err := fs.ReadFile(repository(), name)
	if err != nil || anchor == "" {
		return err
	}
	page := strings.ReplaceAll(strings.ToLower(string(text)), " ", "-")
	if !strings.Contains(page, "#-"+anchor+"\n") && !strings.Contains(page, `<a-id="`+anchor+`">`) {
		return fmt.Errorf("%s has no anchor %q", name, anchor)
	}
	return nil
}
