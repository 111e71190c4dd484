// Package config lets users set every flag of a command in the environment or
// in a file as well.
//
// # Sources
//
// A flag such as --data-dir takes its value from the first of these that has one:
//
//	flag     --data-dir DIR on the command line
//	env      LOCKSTEP_DATA_DIR
//	file     data-dir: DIR in the YAML file that --config or LOCKSTEP_CONFIG names
//	default  of the flag
//
// Several commands may share a file: a key is valid if any command of the program
// has a flag of that name, and each command ignores the keys of the others. Lists
// may be written as YAML lists, and name=value lists as YAML mappings.
//
// A variable or key must not mean one thing for one command and another for the next. See
// Rename for flags that share their name but not their meaning.
package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

const (
	flagName  = "config"
	envPrefix = "LOCKSTEP_"
)

// Bind adds the flag --config to root and all its subcommands. Before a command runs, the flags that are missing from
// the command line are set from the environment and from the configuration file. The lookup function reads environment
// variables, and is os.LookupEnv except in tests.
//
// Subcommands must not set PersistentPreRunE themselves, because that would replace the hook that Bind installs.
func Bind(root *cobra.Command, lookup func(string) (string, bool)) {
	root.PersistentFlags().String(flagName, "", "YAML file with values for flags (also "+Env(flagName)+")")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		return apply(root, cmd, lookup)
	}
}

// Env returns the name of the environment variable that sets the flag.
func Env(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Setting returns the name under which a flag is looked up in the environment and in configuration files. This is the
// flag's own name unless [Rename] has changed it.
func Setting(f *pflag.Flag) string {
	if name := f.Annotations[settingKey]; len(name) > 0 {
		return name[0]
	}
	return f.Name
}

// settingKey is the key of the flag annotation in which Rename stores a flag's name for the environment and
// configuration files.
const settingKey = "lockstep-setting"

// Rename gives a flag a different name in the environment and in configuration files. All commands read the same
// variables and files, so use Rename when another command has a flag with the same name but a different meaning.
//
// A setting under the flag's original name is still used if its value is valid for the flag, and is ignored otherwise.
func Rename(f *pflag.Flag, name string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[settingKey] = []string{name}
}

// Isolate is like [Rename], but the flag never uses a setting under its original name. Use it for a new flag whose name
// another command has already released, so that a variable for that command does not begin to affect this one.
func Isolate(f *pflag.Flag, name string) {
	Rename(f, name)
	f.Annotations[isolatedKey] = []string{}
}

// isolatedKey is the key of the annotation with which Isolate marks a flag.
const isolatedKey = "lockstep-isolated"

// Isolated reports whether [Isolate] was called for a flag.
func Isolated(f *pflag.Flag) bool { return f.Annotations[isolatedKey] != nil }

// apply sets the flags that are missing from the command line, first from the environment and then from the
// configuration file. It reports all problems at once.
func apply(root, cmd *cobra.Command, lookup func(string) (string, bool)) error {
	cmd.Flags().Visit(func(f *pflag.Flag) { recordOrigin(f, Origin{Source: CommandLine, Name: "--" + f.Name}) })
	envErr := ApplyEnv(cmd.Flags(), lookup)

	path, err := cmd.Flags().GetString(flagName)
	if err != nil || path == "" {
		return errors.Join(envErr, err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		return errors.Join(envErr, fmt.Errorf("--config: %w", err))
	}
	return errors.Join(envErr, fromFile(root, cmd, path, source))
}

// ApplyEnv sets the flags that are still unset from the environment variables that lookup returns.
func ApplyEnv(flags *pflag.FlagSet, lookup func(string) (string, bool)) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed || f.Name == "help" {
			return
		}
		name := Setting(f)
		if value, ok := lookup(Env(name)); ok {
			if err := set(flags, f, []string{value}); err != nil {
				errs = append(errs, fmt.Errorf("environment variable %s=%q: %w", Env(name), value, err))
			}
			recordOrigin(f, Origin{Source: Environment, Name: Env(name)})
		} else if value, ok := lookup(Env(f.Name)); ok && !Isolated(f) {
			setIfFits(flags, f, []string{value}, Origin{Source: Environment, Name: Env(f.Name)})
		}
	})
	return errors.Join(errs...)
}

// ApplyFile sets the command's remaining unset flags from an additional configuration file. It takes the file's content
// as bytes, and uses the path only in error messages.
func ApplyFile(cmd *cobra.Command, path string, source []byte) error {
	return fromFile(cmd.Root(), cmd, path, source)
}

// fromFile sets the flags that are still unset from the content of a configuration file.
func fromFile(root, cmd *cobra.Command, path string, source []byte) error {
	settings, err := parse(path, source)
	if err != nil {
		return err
	}
	known := flagNames(root)
	named := map[string]*pflag.Flag{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { named[Setting(f)] = f })
	var errs []error
	for _, s := range settings {
		f, old := named[s.key], cmd.Flags().Lookup(s.key)
		switch {
		case s.key == flagName || s.key == "help" || !slices.Contains(known, s.key):
			errs = append(errs, fmt.Errorf("%s: unknown key %q%s", s.at, s.key, suggest.DidYouMean(s.key, known)))
		case f == nil && old != nil && !old.Changed && !Isolated(old):
			// The key is the command-line name of a flag to which [Rename] has given a different name for configuration
			// files. The key applies only if the file does not also contain that different name.
			if !slices.ContainsFunc(settings, func(o setting) bool { return o.key == Setting(old) }) {
				setIfFits(cmd.Flags(), old, s.values, s.origin())
			}
		case f == nil || f.Changed:
		default:
			if err := set(cmd.Flags(), f, s.values); err != nil {
				errs = append(errs, fmt.Errorf("%s: %s: %w", s.at, s.key, err))
			}
			recordOrigin(f, s.origin())
		}
	}
	return errors.Join(errs...)
}

// setIfFits sets a flag if the value is valid for it. An invalid value is not an error, because the setting may be
// intended for another command's flag of the same name.
func setIfFits(flags *pflag.FlagSet, f *pflag.Flag, values []string, o Origin) {
	if set(flags, f, values) != nil {
		_ = f.Value.Set(f.DefValue) // Restore the default, because some flag types keep part of a value that they reject.
		return
	}
	o.Borrowed = true
	recordOrigin(f, o)
}

// set assigns values to a flag. A flag that is neither a list nor a map requires exactly one value.
func set(flags *pflag.FlagSet, f *pflag.Flag, values []string) error {
	list, isList := f.Value.(pflag.SliceValue)
	isMap := f.Value.Type() == mapType
	switch {
	case isList && len(values) != 1:
		if err := list.Replace(values); err != nil {
			return err
		}
		f.Changed = true
		return nil
	case isMap || isList:
		return flags.Set(f.Name, strings.Join(values, ","))
	case len(values) != 1:
		return fmt.Errorf("expected one value (%s), but got a list of %d", describeType(f), len(values))
	}
	if err := f.Value.Set(values[0]); err != nil {
		return fmt.Errorf("expected %s, got %q", describeType(f), values[0])
	}
	f.Changed = true
	return nil
}

// describeType returns the words with which an error describes the values that a flag accepts.
func describeType(f *pflag.Flag) string {
	switch f.Value.Type() {
	case "bool":
		return "true or false"
	case "int", "int32", "int64", "uint", "uint32", "uint64":
		return "a whole number"
	case "float32", "float64":
		return "a number"
	case "duration":
		return "a duration such as 30s or 5m"
	case "GiB":
		return "a number of GiB"
	default:
		return "a valid value for --" + f.Name
	}
}

// flagNames lists the names of the flags of root and of every command below it.
func flagNames(root *cobra.Command) []string {
	var names []string
	add := func(f *pflag.Flag) {
		if f.Name != "help" && f.Name != flagName {
			names = append(names, f.Name, Setting(f))
		}
	}
	root.Flags().VisitAll(add)
	root.PersistentFlags().VisitAll(add)
	for _, c := range root.Commands() {
		names = append(names, flagNames(c)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
