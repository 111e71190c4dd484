package service

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/priority"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

//go:embed unit.tmpl
var unitTemplate string

// HandOver is how long a stopping worker may take to hand its state to the coordinators. It comes on top of
// --stop-timeout, the time for finishing the current step.
const HandOver = 2 * time.Minute

// unit holds the values for the systemd unit template, unit.tmpl.
type unit struct {
	System, Up        bool
	NormalPriority    bool
	Program, Settings string
	// Writable lists the directories outside the default locations to which a system service needs write access.
	Writable []string
	// Host restricts a user service to one machine, because machines may share a home directory. Home is the service's
	// LOCKSTEP_HOME.
	Host, Home  string
	StopSeconds int
}

func (u unit) text() ([]byte, error) {
	var text bytes.Buffer
	t, err := template.New("").Funcs(template.FuncMap{"word": word}).Parse(unitTemplate)
	if err == nil {
		err = t.Execute(&text, u)
	}
	return text.Bytes(), err
}

// word escapes and quotes text, so that it is a single word in a systemd unit file.
func word(text string) string {
	text = strings.ReplaceAll(text, "%", "%%")
	if strings.ContainsAny(text, " \t\n\"'\\;") {
		return strconv.Quote(text)
	}
	return text
}

// writeUnit writes the systemd unit file, unless the Debian package already provides an identical one.
func (s *Service) writeUnit() error {
	program, err := s.placeProgram()
	if err != nil {
		return err
	}
	// Ignore the error: the flag may be unset, and the duration is then 0.
	step, _ := time.ParseDuration(s.value("stop-timeout"))
	u := unit{System: s.system, Up: s.kind == Up, Program: program, Settings: strings.ReplaceAll(s.settings, "$", "$$"),
		Host: hostCondition(s.home), Home: s.home.Dir, StopSeconds: int((HandOver + step).Seconds())}
	u.NormalPriority = priority.Level(s.value(priority.Flag)) == priority.Normal
	if u.Up {
		u.StopSeconds += 30 // Allow extra time for the coordinator, which stops after the workers.
	}
	folder, _ := s.kind.folder()
	for _, dir := range []string{s.dir(), s.value("data-cache")} {
		if dir != "" && dir != s.path("var/lib/lockstep/"+folder) {
			u.Writable = append(u.Writable, dir)
		}
	}
	text, err := u.text()
	if err != nil {
		return err
	}
	if packaged, _ := os.ReadFile(s.path("usr/lib/systemd/system/" + s.name + ".service")); bytes.Equal(text, packaged) && !exists(s.unit) {
		return nil
	}
	return write(s.unit, text)
}

// hostCondition returns the value for systemd's ConditionHost setting. It selects this machine among those that share a
// home directory.
func hostCondition(h home.Home) string {
	if name, _ := os.Hostname(); home.Anonymous(name) {
		id, _ := os.ReadFile("/etc/machine-id") // Ignore the error: the file always exists where systemd runs.
		return strings.TrimSpace(string(id))
	} else if h.Machine == "container" {
		return "*"
	}
	return regexp.MustCompile(`[^\w.-]+`).ReplaceAllString(h.Machine, "*")
}

// placeProgram returns the path of the executable that the service should run. It installs a copy of the current
// executable if the service's user might be unable to run the original, or if a reboot might delete it.
func (s *Service) placeProgram() (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
	}
	dir := s.path("usr/local/lib/lockstep")
	if !s.system {
		dir = filepath.Join(s.home.Dir, "bin")
	}
	within := func(dir string) bool { return below(program, dir) }
	info, err := os.Stat(program)
	// Run the executable in place if it is already the installed copy, or if its location is permanent and accessible.
	// For a user service, that is any non-temporary directory. A system service needs a world-executable file under
	// /usr, /opt or /nix.
	if err != nil || within(dir) || !s.system && !slices.ContainsFunc([]string{os.TempDir(), "/tmp"}, within) ||
		s.system && slices.ContainsFunc([]string{"/usr", "/opt", "/nix"}, within) && info.Mode()&0o005 == 0o005 {
		return program, err
	}
	own := filepath.Join(dir, filepath.Base(program))
	fmt.Fprintf(s.out, "the service runs a copy of this program, %s; to upgrade it, repeat this command\n", own)
	source, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer source.Close()
	if err := mkdirPublic(dir); err != nil {
		return "", err
	}
	err = atomicfile.Write(own, func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	})
	return own, errors.Join(err, os.Chmod(own, 0o755))
}
