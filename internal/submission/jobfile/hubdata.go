package jobfile

import (
	"fmt"
	"path"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// refuseHubData returns an error if name has the form hf://datasets/OWNER/NAME[@REVISION][/PATH]. Datasets cannot be
// read directly from the Hugging Face Hub, so the error shows the command that downloads a copy.
func refuseHubData(name string) error {
	rest, ok := strings.CutPrefix(name, "hf://datasets/")
	if !ok {
		return nil
	}

	// The name of the Hub's Parquet branch contains slashes, so replace it with a placeholder before splitting the
	// path.
	const converted = "refs/convert/parquet"
	owner, rest, _ := strings.Cut(strings.Replace(rest, "@"+converted, "@~parquet", 1), "/")
	repo, inner, _ := strings.Cut(rest, "/")
	repo, revision, _ := strings.Cut(path.Join(owner, repo), "@")
	folder := path.Base(repo)

	command := "hf download " + remedy.ShellWord(repo) + " --repo-type dataset"
	if revision != "" {
		command += " --revision " + remedy.ShellWord(strings.NewReplacer("~parquet", converted, "%2F", "/").Replace(revision))
	}
	if inner != "" {
		command += " --include " + remedy.ShellWord(strings.TrimSuffix(inner, "*")+"*")
	}
	return usererr.Usage(fmt.Errorf("%s: datasets on the Hugging Face Hub must be downloaded first; run `%s --local-dir %s`, and name %s instead",
		name, command, remedy.ShellWord(folder), remedy.ShellWord(path.Join(folder, inner))))
}
