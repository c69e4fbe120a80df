package backup

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
)

// maxManifest bounds the manifest in an archive. It has room for 100,000 files.
const maxManifest = 16 << 20

// Fit returns an error unless the backups have the same ring, which makes them parts of one cluster.
func Fit(parts []*Manifest) error {
	for _, m := range parts[1:] {
		a := parts[0]
		sameCluster := m.ClusterID == a.ClusterID && m.Generation == a.Generation
		if !sameCluster || m.Epoch != a.Epoch || m.RingHash != a.RingHash {
			return fmt.Errorf("the backups do not fit together: %s has ring epoch %d (%s), and %s epoch %d (%s)", a.Node, a.Epoch, a.RingHash, m.Node, m.Epoch, m.RingHash)
		}
	}
	return nil
}

// WriteArchive writes backups as one archive, and verifies their files. open returns a file of a part.
func WriteArchive(w io.Writer, parts []*Manifest, open func(part int, f File) io.Reader) error {
	out := tar.NewWriter(w)
	begin := func(m *Manifest, name string, size int64) error {
		return out.WriteHeader(&tar.Header{Name: m.Node + "/" + name, Size: size, Mode: 0o600, ModTime: m.Ended})
	}
	for _, m := range parts {
		b, err := m.encode()
		if err == nil {
			err = begin(m, Name, int64(len(b)))
		}
		if err == nil {
			_, err = out.Write(b)
		}
		if err != nil {
			return err
		}
	}
	for i, m := range parts {
		for _, f := range m.Files {
			if err := begin(m, f.Name, f.Size); err != nil {
				return err
			}
			if _, err := io.Copy(out, f.Checked(context.Background(), open(i, f))); err != nil {
				return fmt.Errorf("node %s: %w", m.Node, err)
			}
		}
	}
	return out.Close()
}

// Archive reads an archive once, from its start to its end.
type Archive struct {
	Source

	in   *tar.Reader
	next *tar.Header // nil at the end
}

// OpenArchive reads the manifests of an archive.
func OpenArchive(r io.Reader) (*Archive, error) {
	a := &Archive{in: tar.NewReader(r)}
	a.Kind, a.Read = "archive", a.read
	err := a.advance()
	for ; err == nil && a.next != nil && path.Base(a.next.Name) == Name; err = a.advance() {
		b, err := io.ReadAll(io.LimitReader(a.in, maxManifest))
		if err != nil {
			return nil, explainEnd(err)
		}
		m, err := Decode(b, a.next.Name)
		if err != nil {
			return nil, err
		}
		a.Parts = append(a.Parts, m)
	}
	if len(a.Parts) == 0 {
		return nil, errors.New("the input is not an archive of kvstore backup; decompress it first, or unpack it and restore the directory")
	}
	if err != nil {
		return nil, err
	}
	return a, Fit(a.Parts)
}

func (a *Archive) advance() (err error) {
	if a.next, err = a.in.Next(); errors.Is(err, io.EOF) {
		return nil
	}
	return explainEnd(err)
}

func explainEnd(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, tar.ErrHeader) {
		return fmt.Errorf("the archive is cut short or damaged: %w", err)
	}
	return err
}

// read implements Source.Read. It reads the other parts too, so that the writer of a pipe can finish, and an
// incomplete archive fails at every node.
func (a *Archive) read(ctx context.Context, wanted Filter, sink Sink) error {
	for _, m := range a.Parts {
		for _, f := range m.Files {
			if a.next == nil || a.next.Name != m.Node+"/"+f.Name {
				return fmt.Errorf("the archive is cut short or damaged: it lacks %s/%s", m.Node, f.Name)
			}
			var err error
			if content := f.Checked(ctx, a.in); wanted(m, f) {
				err = sink(m, f, content)
			} else {
				_, err = io.Copy(io.Discard, content)
			}
			if err != nil {
				return explainEnd(err)
			}
			if err := a.advance(); err != nil {
				return err
			}
		}
	}
	return nil
}
