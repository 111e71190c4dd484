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

// Released programs, packages and service files name these pages, so they must stay. One that has
// moved leaves a pointer, whose own links docs/site.sh checks.
func TestReleasedLinksLeadSomewhere(t *testing.T) {
	for _, link := range []string{
		"docs/export.md",
		"docs/guides/export.md",
		"docs/guides/onnx.md",
		"docs/guides/operations.md#on-kubernetes",
		"docs/guides/operations.md#without-systemd",
		"docs/guides/python.md",
		"docs/guides/pytorch.md",
		"docs/guides/serve.md",
		"docs/guides/tasks.md#rating-prediction",
		"docs/job-spec.md",
		"docs/job/fields.md",
		"docs/onnx.md",
		"docs/operations.md#backup",
		"docs/operations.md#on-kubernetes",
		"docs/operations.md#without-systemd",
		"docs/python.md",
		"docs/pytorch.md",
		"docs/reference/backups.md#restoring",
		"docs/reference/job-spec.md",
		"docs/reference/job/fields.md",
		"docs/reference/metrics.md",
		"docs/serve.md",
		"docs/tasks.md#rating-prediction",
		"docs/tasks.md#recommendation",
	} {
		if err := follow(link); err != nil {
			t.Error(err)
		}
	}
}

// Messages and comments name pages of the manual from the root of the repository. They name the page itself, and not
// a pointer to it.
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
			} else if hasMoved(link) && name != "internal/testing/arch/links_test.go" {
				t.Errorf("%s names %s, which has moved", name, link)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// hasMoved reports whether the page of a link is only a pointer to another page.
func hasMoved(link string) bool {
	name, _, _ := strings.Cut(link, "#")
	text, err := fs.ReadFile(repository(), name)
	return err == nil && strings.Contains(string(text), "\nThis page has moved")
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
