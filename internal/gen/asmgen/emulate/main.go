//go:build linux

// Emulate is the init process of an emulated machine, on which it runs the kernel tests. It runs each test binary
// /packages/NAME/tests with the arguments in /packages/NAME/arguments, prints the result, and powers the machine off.
// run.sh sets up the emulator.
//
// Emulate sends frequent signals to the tests, to check that signals do not corrupt their registers. On a real machine,
// "emulate PROGRAM ARGUMENTS…" only runs the program under these signals, for use with go test -exec.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

func main() {
	if os.Getpid() == 1 {
		boot()
	} else if len(os.Args) < 2 {
		log.Fatal("usage: emulate PROGRAM ARGUMENTS…")
	} else if err := runWithSignals(exec.Command(os.Args[1], os.Args[2:]...)); err != nil {
		log.Fatal(err)
	}
}

func boot() {
	if err := run(); err != nil {
		fmt.Println("FAIL", err)
	} else {
		fmt.Println("PASS in the emulator")
	}
	time.Sleep(5 * time.Second) // Give the slow serial port time to print the last line.
	syscall.Sync()
	if err := syscall.Reboot(syscall.LINUX_REBOOT_CMD_POWER_OFF); err != nil {
		fmt.Println("turning the machine off:", err)
	}
}

func run() error {
	for _, m := range []string{"proc", "devtmpfs", "tmpfs"} {
		at := map[string]string{"proc": "/proc", "devtmpfs": "/dev", "tmpfs": "/tmp"}[m]
		if err := os.MkdirAll(at, 0o755); err != nil {
			return err
		}
		if err := syscall.Mount(m, at, m, 0, ""); err != nil {
			return fmt.Errorf("mounting %s: %w", at, err)
		}
	}
	packages, err := filepath.Glob("/packages/*")
	if err != nil || len(packages) == 0 {
		return fmt.Errorf("no packages to test (%v)", err)
	}
	var failed []error
	for _, dir := range packages {
		failed = append(failed, test(dir))
	}
	return errors.Join(failed...)
}

func test(dir string) error {
	arguments, err := os.ReadFile(dir + "/arguments")
	if err != nil {
		return err
	}
	cmd := exec.Command(dir+"/tests", strings.Fields(string(arguments))...)
	cmd.Dir = dir
	if err := runWithSignals(cmd); err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(dir), err)
	}
	return nil
}
