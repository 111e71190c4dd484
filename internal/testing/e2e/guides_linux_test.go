package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/exampledata"
)

// TestGuides follows the guides whose data are in the repository.
func TestGuides(t *testing.T) {
	tier.From(t, tier.CI)
	followGuides(t, nil, func(g guide) bool { return !g.usesHub && len(g.downloads) == 0 })
}

// TestGuidesWithPublicData follows the guides that download a dataset. It takes the files from LOCKSTEP_E2E_DATA.
func TestGuidesWithPublicData(t *testing.T) {
	tier.From(t, tier.All)
	followGuides(t, filesBelow(t), func(g guide) bool { return !g.usesHub && len(g.downloads) > 0 })
}

// TestHubGuides follows the guides that use a model from the Hugging Face Hub, and downloads their models.
// It downloads their datasets too, unless LOCKSTEP_E2E_DATA names a folder that has them.
func TestHubGuides(t *testing.T) {
	tier.From(t, tier.All)
	var data map[string][]string
	if os.Getenv(e2eData) != "" {
		data = filesBelow(t)
	}
	followGuides(t, data, func(g guide) bool { return g.usesHub })
}

// guide is what a reader of one page of the manual does.
type guide struct {
	steps     []guideStep
	usesHub   bool
	downloads map[string]exampledata.File // by the path at which `lockstep example` writes them
}

// guideStep is one code block. The reader either saves its text as a file, or types its commands.
type guideStep struct {
	file, text string
}

// readGuide finds the steps of a page. A block with a fence such as ```yaml title="job.yaml" is a file, and a console
// block with the prompt "$" holds commands. Blocks whose prompts name machines are left to the tests of clusters.
func readGuide(page string) guide {
	block := regexp.MustCompile("(?ms)^```(\\w+)(?: title=\"([^\"]+)\")?\n(.*?)^```")
	example := regexp.MustCompile(`(?m)^\$ lockstep example ([\w-]+)`)

	g := guide{downloads: map[string]exampledata.File{}}
	for _, m := range block.FindAllStringSubmatch(page, -1) {
		language, file, text := m[1], m[2], m[3]
		if file == "" && (language != "console" || !strings.HasPrefix(text, "$ ")) {
			continue
		}
		g.steps = append(g.steps, guideStep{file, text})
		g.usesHub = g.usesHub || strings.Contains(text, "hf://")

		for _, name := range example.FindAllStringSubmatch(text, -1) {
			for _, d := range exampledata.Of(name[1]) {
				for _, f := range d.Files {
					g.downloads[filepath.Join("examples", name[1], f.Name)] = f
				}
			}
		}
	}
	return g
}

// followGuides follows each selected guide in an empty directory, and compares the output with the page.
// If data is not nil, it lists the files that replace the downloads, as filesBelow returns them.
func followGuides(t *testing.T, data map[string][]string, selected func(guide) bool) {
	docs := filepath.Join("..", "..", "..", "docs")
	found := false
	for _, part := range []string{"train", "use", "clusters", "concepts"} {
		pages, err := fs.Glob(os.DirFS(docs), part+"/*.md")
		noError(t, err)
		for _, page := range pages {
			g := readGuide(readFile(t, filepath.Join(docs, page)))
			if len(g.steps) == 0 || !selected(g) {
				continue
			}
			found = true
			t.Run(page, func(t *testing.T) {
				w := &world{homes: newHomes(t, 0)}
				if data != nil {
					g.copyDownloads(t, w.dir, data)
				}
				g.follow(w)
			})
		}
	}
	if !found {
		t.Error("the manual has no such guide")
	}
}

// copyDownloads puts the guide's datasets in place. `lockstep example` keeps them, and so downloads nothing.
func (g guide) copyDownloads(t *testing.T, dir string, data map[string][]string) {
	for path, f := range g.downloads {
		from := withChecksum(t, data[f.Name], map[string]bool{f.SHA256: true})
		if from == "" {
			tier.Missing(t, "below %s is no %s with the checksum %s", os.Getenv(e2eData), f.Name, f.SHA256)
		}
		to := filepath.Join(dir, path)
		noError(t, os.MkdirAll(filepath.Dir(to), 0o700))
		noError(t, os.WriteFile(to, []byte(readFile(t, from)), 0o600))
	}
}

// follow saves the guide's files and runs its commands, in the order of the page.
func (g guide) follow(w *world) {
	for _, step := range g.steps {
		if step.file != "" {
			noError(w.t, os.WriteFile(filepath.Join(w.dir, step.file), []byte(step.text), 0o600))
			continue
		}
		for _, c := range transcript("```console\n" + step.text + "```") {
			// Unlike w.foreground, this sets no time limit, because fine-tuning can take longer than patience.
			command := w.on("", []string{"bash", "-o", "pipefail", "-c", c.line})
			out, err := exec.CommandContext(w.t.Context(), command[0], command[1:]...).CombinedOutput()
			if err != nil {
				w.t.Fatalf("%s: %v\n%s", c.line, err, out)
			}
			w.shows(c, string(out))
		}
	}
}
