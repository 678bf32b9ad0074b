package gateway

import (
	"bytes"
	"compress/gzip"
	"io"
	"path"
	"strings"
	"sync"

	gogo "github.com/gogo/protobuf/proto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// gogoFile is imported by all of etcd's files. Its descriptor is in another registry and has
// another name there.
const gogoFile = "gogoproto/gogo.proto"

// reflect registers gRPC's reflection service, which describes the services and their messages. The
// names under which etcd's files are registered differ from those in their imports, so clients
// could not resolve them. So the service renames the files.
func reflect(s *grpc.Server) {
	files := &descriptions{make: sync.OnceValue(describe)}
	options := reflection.ServerOptions{Services: s, DescriptorResolver: files}
	reflectionpb.RegisterServerReflectionServer(s, reflection.NewServerV1(options))
}

// descriptions holds the file descriptors. They are made for the first request.
type descriptions struct {
	make func() *protoregistry.Files
}

// FindFileByPath implements protodesc.Resolver.
func (d *descriptions) FindFileByPath(name string) (protoreflect.FileDescriptor, error) {
	return d.make().FindFileByPath(name)
}

// FindDescriptorByName implements protodesc.Resolver.
func (d *descriptions) FindDescriptorByName(
	name protoreflect.FullName,
) (protoreflect.Descriptor, error) {
	return d.make().FindDescriptorByName(name)
}

// describe collects the descriptors of all files in this process and renames them. If that fails,
// it returns the original ones.
func describe() *protoregistry.Files {
	set := &descriptorpb.FileDescriptorSet{}
	imports := map[string]string{} // from the base name of a file to its name in imports
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		file := protodesc.ToFileDescriptorProto(f)
		addRangeStreamDescriptor(file)
		set.File = append(set.File, file)
		for _, name := range file.Dependency {
			if strings.HasPrefix(name, "etcd/") {
				imports[path.Base(name)] = name
			}
		}
		return true
	})
	file, err := gogoDescription()
	if err != nil {
		return protoregistry.GlobalFiles
	}
	set.File = append(set.File, file)
	imports["descriptor.proto"] = "google/protobuf/descriptor.proto"
	rename := func(name string) string {
		if full, ok := imports[name]; ok {
			return full
		}
		return name
	}
	for _, file := range set.File {
		file.Name = proto.String(rename(file.GetName()))
		for i, name := range file.Dependency {
			file.Dependency[i] = rename(name)
		}
	}
	files, err := protodesc.NewFiles(set)
	if err != nil {
		return protoregistry.GlobalFiles
	}
	return files
}

func gogoDescription() (*descriptorpb.FileDescriptorProto, error) {
	r, err := gzip.NewReader(bytes.NewReader(gogo.FileDescriptor(path.Base(gogoFile))))
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	file := &descriptorpb.FileDescriptorProto{}
	if err := proto.Unmarshal(b, file); err != nil {
		return nil, err
	}
	file.Name = proto.String(gogoFile)
	return file, nil
}
