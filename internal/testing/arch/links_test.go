package arch

import (
	"fmt"
	"go/ast"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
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

// anchors returns the anchors that GitHub gives to the headings of a text.
func anchors(text string) (all []string) {
	punctuation, seen := regexp.MustCompile(`[^\pL\pN_ -]`), map[string]int{}
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if seen[anchor]++; seen[anchor] > 1 {
			anchor += fmt.Sprint("-", seen[anchor]-1)
		}
		all = append(all, anchor)
	}
	return all
}

func markdownFiles(t *testing.T) (names []string) {
	t.Helper()
	err := fs.WalkDir(repository(), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name()[0] == '.' || slices.Contains([]string{"testdata", "dist", "out", "node_modules"}, d.Name())):
			return fs.SkipDir
		case path.Ext(name) == ".md":
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestMarkdownLinksResolve(t *testing.T) {
	link, code, headings := regexp.MustCompile(`\]\(([^)\s:]+)\)`), regexp.MustCompile("`[^`\n]*`"), map[string][]string{}
	names := markdownFiles(t)
	for _, name := range names {
		headings[name] = anchors(prose(t, name))
	}
	for _, name := range names {
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(prose(t, name), ""), -1) {
			file, anchor, _ := strings.Cut(m[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			if _, err := fs.Stat(repository(), target); err != nil {
				t.Errorf("%s links to %s: %v", name, m[1], err)
			} else if anchor != "" && !slices.Contains(headings[target], anchor) {
				t.Errorf("%s links to %s, but %s has no such heading", name, m[1], target)
			}
		}
	}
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
