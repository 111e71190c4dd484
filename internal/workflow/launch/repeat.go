package launch

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A training continues only if the command submits the same job again. This file passes on what the command needs for
// that, besides its own settings.

const (
	// seedPrefix is the prefix of the files in a state folder in which lockstep.torch records the seed that a script
	// without a seed of its own has drawn. See python/src/lockstep/torch/_launch_seed.py.
	seedPrefix = "seed-"
	// seedFoldersFile, in the scratch folder, tells lockstep.torch where those files are. Its first line is the state
	// folder of this launch, and the others are those of its predecessors.
	seedFoldersFile = "seed-folders"
	// variablesFile, in a state folder, holds the result of Config.digestOfVariables.
	variablesFile = "variables"
)

// digestOfVariables returns a hash of the environment variables in which the jobs of a sweep might differ. It leaves out
// those that launchers, terminals and logins set anew each time. If it misses one of those, a training starts from the
// beginning, which is better than continuing the wrong one.
func (c Config) digestOfVariables() string {
	incidental := regexp.MustCompile(`^(` + strings.Join([]string{
		`(SLURMD?|SRUN|SBATCH|PMIX?|OMPI|OPAL|ORTE|PRTE|HYDRA|HYDI|MPIR?|I_MPI|PBS|LSB|FLUX|TORCHELASTIC|MASTER|KUBERNETES|LOCKSTEP)_\w*`,
		`(LOCAL_|GROUP_|ROLE_)?(RANK|WORLD_SIZE)|HOST(NAME)?|TMPDIR|\w+_VISIBLE_DEVICES`,
		`(SSH|XDG|DBUS|GNOME|KONSOLE|VSCODE|KITTY|ITERM|WEZTERM|ALACRITTY|WT|TERM|TMUX|LC)_\w*`,
		`TERM|TMUX|STY|WINDOW(ID)?|DISPLAY|GPG_TTY|KRB5CCNAME|COLUMNS|LINES|OLDPWD|SHLVL|PATH|_`,
	}, "|") + `)=`)

	// Many Slurm sites also give each job a scratch folder that is named after its id.
	variables := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return incidental.MatchString(v) || isSlurmJob(c.Task.Job) && strings.HasSuffix(v, "/"+c.Task.Job)
	})
	slices.Sort(variables)
	return digestOf(variables, "")
}

// hasVariables reports whether the launch of a state folder had the environment variables with the given digest. Release
// 0.11 did not record them, so its folders always match.
func hasVariables(state, digest string) bool {
	stored, err := os.ReadFile(filepath.Join(state, variablesFile))
	return errors.Is(err, fs.ErrNotExist) || string(stored) == digest
}

// prepareRepetition tells the command about the launches that this one repeats. It must be called before the description
// of the cluster is published.
func (f *first) prepareRepetition() error {
	seedFolders := append([]string{f.state.path}, onlyEnded(f.predecessors(), certainlyDead)...)
	return os.WriteFile(filepath.Join(f.scratch.path, seedFoldersFile), []byte(strings.Join(seedFolders, "\n")), 0o600)
}

// hasSeeds reports whether a state folder holds the seed of an unfinished training.
func hasSeeds(state string) bool {
	entries, _ := os.ReadDir(state) // Ignore the error: a folder that cannot be read is not worth keeping.
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), seedPrefix) })
}
