package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// writeArchive writes a .tar.gz, or a .zip for Windows. It has bin and conf as ZooKeeper's has.
func (r *release) writeArchive(p platform, zebu *program) error {
	name := fmt.Sprintf("zebu_%s_%s_%s", r.version, p.os, p.arch)
	sample, err := os.ReadFile(filepath.Join(r.source, "dist/linux/zoo.cfg"))
	if err != nil {
		return err
	}
	files := append(withPrefix("share", r.shared),
		regular("LICENSES.txt", zebu.licenses), regular("conf/zoo_sample.cfg", sample))
	if p.os == "windows" {
		files = withPrefix(name, append(files, executable("bin/zebu.exe", zebu.binary)))
		return r.create(name+".zip", func(w io.Writer) error { return r.writeZip(w, files) })
	}
	scripts, err := r.scripts()
	if err != nil {
		return err
	}
	files = append(slices.Concat(files, scripts), executable("bin/zebu", zebu.binary))
	return r.createTarGz(name+".tar.gz", withPrefix(name, files))
}

// scripts returns the replacements for ZooKeeper's scripts. The script java is not in bin, where it
// could hide the real Java.
func (r *release) scripts() ([]file, error) {
	dist := filepath.Join(r.source, "dist")
	scripts, err := readFiles(dist, "zk*.sh")
	if err != nil {
		return nil, err
	}
	java, err := readFiles(dist, "java")
	return slices.Concat(withPrefix("bin", scripts), withPrefix("libexec", java)), err
}

// writeChart writes the Helm chart with zebu's version.
func (r *release) writeChart() error {
	files, err := readFiles(filepath.Join(r.source, "dist/helm"), "zebu")
	if err != nil {
		return err
	}
	versions := regexp.MustCompile(`(?m)^(version|appVersion): .*$`)
	for i, f := range files {
		if f.name == "zebu/Chart.yaml" {
			files[i].data = versions.ReplaceAll(f.data, []byte("$1: "+r.version))
		}
	}
	license, err := readFiles(r.source, "LICENSE")
	if err != nil {
		return err
	}
	return r.createTarGz("zebu-"+r.version+".tgz", append(files, withPrefix("zebu", license)...))
}

func (r *release) createTarGz(name string, files []file) error {
	return r.create(name, func(w io.Writer) error {
		z := gzip.NewWriter(w)
		return errors.Join(r.writeTar(z, files), z.Close())
	})
}

func (r *release) writeTar(w io.Writer, files []file) error {
	t := tar.NewWriter(w)
	for _, f := range withParents(files) {
		h := &tar.Header{
			Typeflag: tar.TypeReg,
			Name:     f.name,
			Mode:     f.mode,
			Size:     int64(len(f.data)),
			Uid:      f.owner,
			ModTime:  r.time,
		}
		switch {
		case f.dir:
			h.Typeflag, h.Name = tar.TypeDir, f.name+"/"
		case f.link != "":
			h.Typeflag, h.Linkname = tar.TypeSymlink, f.link
		}
		if err := t.WriteHeader(h); err != nil {
			return err
		}
		if _, err := t.Write(f.data); err != nil {
			return err
		}
	}
	return t.Close()
}

// writeZip writes regular files.
func (r *release) writeZip(w io.Writer, files []file) error {
	z := zip.NewWriter(w)
	for _, f := range files {
		h := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: r.time}
		h.SetMode(fs.FileMode(f.mode))
		entry, err := z.CreateHeader(h)
		if err != nil {
			return err
		}
		if _, err := entry.Write(f.data); err != nil {
			return err
		}
	}
	return z.Close()
}
