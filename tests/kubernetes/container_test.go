//go:build kubernetes && linux

package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"kvstore/tests/lab"
)

// user runs the containers, as the image says.
const user = "65532"

type containerObject struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     *struct{ FieldPath string }
			SecretKeyRef *struct{ Name, Key string }
		}
	}
	VolumeMounts   []struct{ Name, MountPath string }
	ReadinessProbe *probeObject
}

type volumeObject struct {
	Name                  string
	ConfigMap             *struct{ Name string }
	Secret                *struct{ SecretName string }
	PersistentVolumeClaim *struct{ ClaimName string }
	HostPath              *struct{ Path string }
}

// container is a process with the address of its pod, and with its own host name, mounts and process ids.
type container struct {
	lab.Server
	program []string // sets the environment, the root and the user, and runs kvstore
}

func (p *pod) startContainer(spec containerObject) (*container, error) {
	m := p.machines
	env, err := p.environment(spec)
	root, program := m.root(), m.images[spec.Image]
	if err != nil || program == "" {
		return nil, cmp.Or(err, fmt.Errorf("there is no image %s", spec.Image))
	}
	script := []string{"hostname " + p.Metadata.Name, fmt.Sprintf("mkdir -p %s/proc; touch %[1]s/kvstore; mount -t proc proc %[1]s/proc; mount --bind %s %[1]s/kvstore", root, program)}
	for _, mount := range spec.VolumeMounts {
		at := slices.IndexFunc(p.Spec.Volumes, func(v volumeObject) bool { return v.Name == mount.Name })
		dir, err := p.volume(p.Spec.Volumes[at])
		if err != nil {
			return nil, err
		}
		script = append(script, fmt.Sprintf("mkdir -p %s; mount --bind %s %[1]s", root+mount.MountPath, dir))
	}
	if spec.Args == nil {
		spec.Args = []string{"server"}
	}
	c := &container{program: slices.Concat([]string{"env", "-i"}, env, []string{"unshare", "--root=" + root, "--setuid=" + user, "--setgid=" + user, "/kvstore"})}
	c.Name, c.Host, c.Dir = p.Metadata.Name, p.host, m.dir+"/pods/"+p.Metadata.UID+"/"+spec.Name
	c.Namespaces = syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS
	c.Command = slices.Concat([]string{"sh", "-ec", strings.Join(append(script, `exec "$@"`), "; "), "sh"}, c.program, spec.Args)
	return c, c.Start()
}

// environment returns the variables of a container, beginning with those of the image.
func (p *pod) environment(spec containerObject) (env []string, err error) {
	env = []string{"PATH=/usr/bin", "KVSTORE_CONFIG=/etc/kvstore/kvstore.toml"}
	if _, isSlow := p.machines.slow.Load(p.Metadata.Name); isSlow {
		env = append(env, "KVSTORE_TRANSFER_RATE=64KiB")
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "spec.nodeName": p.Spec.NodeName, "status.podIP": p.host.IP}
	var earlier []string
	for _, v := range spec.Env {
		value := strings.NewReplacer(earlier...).Replace(v.Value)
		if ref := v.ValueFrom.FieldRef; ref != nil {
			value = fields[ref.FieldPath]
		} else if ref := v.ValueFrom.SecretKeyRef; ref != nil {
			files, failure := p.machines.secret(ref.Name)
			value, err = files[ref.Key], errors.Join(err, failure)
		}
		if value == "" {
			err = errors.Join(err, fmt.Errorf("the variable %s has no value", v.Name))
		}
		env, earlier = append(env, v.Name+"="+value), append(earlier, "$("+v.Name+")", value)
	}
	return env, err
}

func (m *machines) secret(name string) (map[string]string, error) {
	var o struct{ Data map[string][]byte }
	err := m.call(http.MethodGet, core+"/secrets/"+name, nil, &o)
	files := map[string]string{}
	for key, value := range o.Data {
		files[key] = string(value)
	}
	return files, err
}

// volume returns the directory of a volume. That of a claim is like a new file system, which belongs to root.
func (p *pod) volume(v volumeObject) (dir string, err error) {
	m := p.machines
	var files struct{ Data map[string]string }
	switch {
	case v.HostPath != nil:
		return v.HostPath.Path, nil
	case v.PersistentVolumeClaim != nil:
		var claim claimObject
		if err := m.call(http.MethodGet, core+"/persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &claim); err != nil {
			return "", err
		}
		dir = m.volumeDir(claim)
		return dir, errors.Join(os.MkdirAll(dir+"/lost+found", 0o700), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup), os.Chmod(dir, os.ModeSetgid|0o775))
	case v.Secret != nil:
		files.Data, err = m.secret(v.Secret.SecretName)
	default:
		err = m.call(http.MethodGet, core+"/configmaps/"+v.ConfigMap.Name, nil, &files)
	}
	dir = m.dir + "/pods/" + p.Metadata.UID + "/volumes/" + v.Name
	for name, text := range files.Data {
		err = errors.Join(err, write(dir+"/"+name, text))
	}
	return dir, err
}

// kvstore stands for kubectl exec POD -- kvstore ARGS.
func (m *machines) kvstore(name string, args ...string) (string, error) {
	p := m.pod(name)
	if p == nil || p.current.Load() == nil {
		return "", errors.New(name + " does not run")
	}
	c := p.current.Load()
	out, err := exec.Command("nsenter", slices.Concat([]string{fmt.Sprint("--target=", c.Pid()), "--net", "--mount", "--uts"}, c.program, args)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kvstore %s in %s: %w: %s", args[0], name, err, out)
	}
	return string(out), err
}
