package launchenv

import (
	"bytes"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file finds out which launch a task belongs to if the launcher's own variables do not say so.

// jobNameVariable is the environment variable in which deploy/job.yaml passes the name of the Job to its pods.
const jobNameVariable = "LOCKSTEP_KUBERNETES_JOB"

// jobOfPod derives the name of an Indexed Job from the host name of its pod with the given index. It returns "" if the
// host name does not contain it. The pods then recognize each other only by their command and their shared folder.
func jobOfPod(root fs.FS, host, index string) string {
	// A pod with hostNetwork has the name of its node, which may end in the pod's index by coincidence. Kubernetes
	// marks the hosts file of such a pod.
	hosts, _ := fs.ReadFile(root, "etc/hosts") // Ignore the error, because a missing file has no mark.
	if bytes.HasPrefix(hosts, []byte("# Kubernetes-managed hosts file (host network)")) {
		return ""
	}

	// Other pods are named JOB-INDEX, and setHostnameAsFQDN appends a domain to that.
	name, _, _ := strings.Cut(host, ".")
	if job, found := strings.CutSuffix(name, "-"+index); found {
		return job
	}
	return ""
}

// addressOfMPICH returns the address at which the mpirun of MPICH that has started this process is listening, or "" if
// it is unknown. No two launches have the same address at the same time.
//
// On each machine, mpirun starts a proxy with this address on its command line, and the proxy starts the tasks. A task
// may be a script, so the proxy can be any of our ancestors.
func addressOfMPICH(root fs.FS) string {
	parentField := regexp.MustCompile(`(?m)^PPid:\s*(\d+)`)
	for process := "proc/self"; ; {
		// Ignore both errors. They end the search at the first process, or on a system without /proc.
		status, _ := fs.ReadFile(root, process+"/status")
		parent := parentField.FindSubmatch(status)
		if parent == nil {
			return ""
		}
		process = "proc/" + string(parent[1])
		commandLine, _ := fs.ReadFile(root, process+"/cmdline")

		args := strings.Split(string(commandLine), "\x00")
		flag := slices.Index(args[:len(args)-1], "--control-port")
		if path.Base(args[0]) == "hydra_pmi_proxy" && flag >= 0 {
			return args[flag+1]
		}
	}
}
