package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pythonNames returns the names that the Python package exports, with the members of its classes and the parameters of
// its functions. They look like "lockstep.Client", "lockstep.Client.submit" and "lockstep.Client.submit.files".
//
// It reads the source with regular expressions, so that the test needs neither Python nor PyTorch.
func pythonNames(t *testing.T) []string {
	t.Helper()
	files := sources(t, "python/src/lockstep", ".py")
	// A definition reaches to the next line that begins with a name, a comment or a decorator.
	definitions := regexp.MustCompile(`(?m)^(?:class|def) (\w+).*\n(?:[ )].*\n|\n)*`).FindAllStringSubmatch(joined(files), -1)
	function := regexp.MustCompile(`(?ms)^(    )?def (__init__|[a-z]\w*)(?:\[[^(]*\])?\((.*?)\)(?: -> [^\n]*)?:$`)

	var names []string
	for pkg, file := range map[string]string{"lockstep": "__init__.py", "lockstep.torch": "torch/__init__.py"} {
		_, all, _ := strings.Cut(files[file], "__all__")
		exported := mentions(`"(\w+)"`, all)
		for _, definition := range definitions {
			text, name := definition[0], pkg+"."+definition[1]
			if !slices.Contains(exported, definition[1]) {
				continue
			}
			names = append(names, name)

			isClass := strings.HasPrefix(text, "class ")
			if isClass {
				for _, attribute := range mentions(`(?m)(?:^    |self\.)([a-zA-Z]\w*)(?:: | = )`, text) {
					names = append(names, name+"."+attribute)
				}
			}
			for _, f := range function.FindAllStringSubmatch(text, -1) {
				owner := name
				if isClass && f[2] != "__init__" {
					owner += "." + f[2]
				}
				if isClass || f[1] == "" {
					names = append(names, owner)
					for _, parameter := range mentions(`(\w+): `, f[3]) {
						names = append(names, owner+"."+parameter)
					}
				}
			}
		}
	}
	return names
}

// A Python snippet does not say to which class a method belongs. So we record those names of the package whose last part
// appears in the manual's code, and check that list.
func TestDocumentedPythonNamesStay(t *testing.T) {
	today := pythonNames(t)
	if *record {
		code := mentions("(?s)(```py.*?```|`[^`\n]+`)", joined(manual(t, ".md")))
		words := mentions(`(\w+)`, strings.Join(code, " "))
		today = slices.DeleteFunc(today, func(name string) bool { return !slices.Contains(words, name[strings.LastIndex(name, ".")+1:]) })
	}

	for _, name := range lostLines(t, "testdata/python.txt", today) {
		t.Errorf("the manual of the last release shows %s, which no longer exists in the Python package. Restore it", name)
	}
}
