package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"path"
	"regexp"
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
	for _, name := range []string{"ARCHITECTURE.md", "CONTRIBUTING.md", "docs/go.md", "docs/guarantees.md"} {
		for _, m := range quoted.FindAllStringSubmatch(prose(t, name), -1) {
			if _, err := fs.Stat(repository(), path.Clean(m[1])); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// The last column of the tables in docs/guarantees.md names tests, without the prefix Test.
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
	for _, row := range regexp.MustCompile(`(?m)\|([^|\n]*)\|$`).FindAllStringSubmatch(prose(t, "docs/guarantees.md"), -1) {
		for _, m := range quoted.FindAllStringSubmatch(row[1], -1) {
			if found++; !exists["Test"+m[1]] && !exists[m[1]] {
				t.Errorf("docs/guarantees.md names the test %s, which does not exist", m[1])
			}
		}
	}
	if found == 0 {
		t.Error("docs/guarantees.md names no tests")
	}
}
