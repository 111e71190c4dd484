//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// server holds the flags of the subcommand server, which `make bench-server` packs into a bundle. It measures a machine
// in a few parts of at most six minutes on 16 cores, and prints every result as soon as it has it.
type server struct {
	*setup
	dir      string // dir is the folder for the profiles.
	networks string // networks is a comma-separated list of the only networks to measure, or empty.
	small    bool
	alone    bool // alone is true if PyTorch is missing or not wanted.
}

// part is a group of measurements that can run by itself.
type part struct {
	name, title string
	usesPeer    bool
	run         func(server, context.Context, io.Writer) error
}

func parts() []part {
	return []part{
		{"steps", "Steps on all cores", true, server.measureSteps},
		{"cores", "Steps on fewer cores", true, server.measureCores},
		{"kernels", "Instructions and precisions", false, server.measureKernels},
		{"workers", "Several workers", true, server.measureWorkers},
		{"table", "The default job for a small table", false, server.measureTable},
		{"hashes", "One hash on every cluster", false, server.checkHashes},
		{"profiles", "Profiles", false, server.writeProfiles},
	}
}

// readmeNetworks returns the names of the networks in the README's chart.
func readmeNetworks() []string {
	return []string{"distilbert", "minilm", "gpt128", "vit", "smollm2", "resnet18", "resnet50", "mobilenetv2", "convnext"}
}

// measureServer implements the subcommand server.
func measureServer(flags *flag.FlagSet) func(context.Context, io.Writer) error {
	s := server{setup: newSetup(flags)}
	flags.StringVar(&s.dir, "dir", "profiles", "folder for the CPU profiles")
	flags.StringVar(&s.networks, "networks", "", "only these networks, such as minilm,resnet18")
	flags.BoolVar(&s.small, "small", false, "use small batches and few steps, to test the benchmark itself")
	flags.BoolVar(&s.alone, "alone", false, "leave out PyTorch")
	return func(ctx context.Context, w io.Writer) error {
		chosen, err := chooseParts(flags.Args())
		if err != nil {
			return err
		}
		if err := useRandomWeights(); err != nil {
			return err
		}

		fmt.Fprintf(w, "These CPUs belong to %d physical cores. The pretrained models have random weights.\n", len(physicalCores()))
		if !s.alone && slices.ContainsFunc(chosen, func(p part) bool { return p.usesPeer }) {
			if err := describePeer(ctx, w, s.python); err != nil {
				fmt.Fprintf(w, "PyTorch is left out: %v.\n", err)
				s.alone = true
			}
		}

		var failures []error // Continue after a failure, so that it does not waste the time on the machine.
		for _, p := range chosen {
			began := time.Now()
			fmt.Fprintf(w, "\n## %s\n", p.title)
			if err := p.run(s, ctx, w); err != nil {
				fmt.Fprintf(w, "\n**This part has failed:** %v\n", err)
				failures = append(failures, fmt.Errorf("the part %s has failed; see above", p.name))
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			fmt.Fprintf(w, "\nThe part `%s` took %.0f s.\n", p.name, time.Since(began).Seconds())
		}
		return errors.Join(failures...)
	}
}

// chooseParts returns the parts with the given names, or all parts if there are no names.
func chooseParts(names []string) (chosen []part, err error) {
	all := parts()
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(p part) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no part %q; the parts are steps, cores, kernels, workers, table, hashes and profiles, and flags must precede them", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// choose returns those of the named networks that the flags select.
func (s server) choose(names ...string) (chosen []network) {
	for _, name := range names {
		if s.networks != "" && !slices.Contains(strings.Split(s.networks, ","), name) {
			continue
		}
		n := networks()[slices.IndexFunc(networks(), func(n network) bool { return n.name == name })]
		if s.small {
			n = n.withBatch(max(n.batch/4, 2))
		}
		chosen = append(chosen, n)
	}
	return chosen
}

// programs returns the builds of lockstep to measure. The last one is the current build.
func (s server) programs() []string { return strings.Split(s.lockstep, ",") }

func (s server) newest() string { return s.programs()[len(s.programs())-1] }

// measureWorkers times 1, 2, 4 and 8 workers of two logical CPUs each, as far as they fit on the machine. Only MiniLM runs
// on all of these numbers, because the others take long to send their gradients.
func (s server) measureWorkers(ctx context.Context, w io.Writer) error {
	const maxWorkers = 8
	c := crew{setup: s.setup, link: gigabit, cpus: min(2, max(runtime.NumCPU()/2, 1)), alone: s.alone}
	h, err := newHosts(gigabit, 1, 1)
	if err == nil {
		err = h.close()
	}
	if err != nil {
		fmt.Fprintf(w, "\nThis machine cannot limit its links: %v\n", err)
		c.link = loopback
	}

	c.writeHeading(w)
	most := min(maxWorkers, runtime.NumCPU()/c.cpus)
	for c.workers = 1; c.workers <= most; c.workers *= 2 {
		chosen := s.choose("minilm")
		if 2*c.workers > most {
			chosen = s.choose("minilm", "resnet18", "distilbert")
		}
		if len(chosen) == 0 {
			continue
		}
		if err := c.compare(ctx, w, chosen); err != nil {
			return err
		}
	}
	return nil
}

// writeProfiles writes a CPU profile of each network on all cores. `go tool pprof FILE` reads it on any machine.
func (s server) writeProfiles(ctx context.Context, w io.Writer) (err error) {
	dir, err := filepath.Abs(s.dir)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "\nThe profiles are in %s. Their steps run inside this benchmark, whatever -lockstep is.\n", dir)
	fmt.Fprint(w, profileHeading)
	p := profiler{dir: dir, length: time.Second}
	for _, n := range s.choose(readmeNetworks()...) {
		err = errors.Join(err, p.profile(ctx, w, n))
	}
	return err
}
