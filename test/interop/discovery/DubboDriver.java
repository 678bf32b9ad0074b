import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeSet;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcException;
import org.apache.dubbo.rpc.model.FrameworkModel;
import org.apache.dubbo.rpc.service.GenericService;

/**
 * Runs providers or consumers of Dubbo. The arguments are the address of ZooKeeper, the host of the
 * providers, the interface, and "interface" or "instance" for the level of registrations.
 *
 * <pre>
 * provide PORT PARAMS...  exports the interface once for each PARAMS, such as version=1&weight=0
 * stop PORT               stops a provider
 * call PARAMS             answers with the ports of the providers that a consumer calls
 * restart                 replaces the consumers with new ones
 * </pre>
 */
public class DubboDriver {
    static String zookeeper, host, service, level;
    static final Map<String, DubboBootstrap> providers = new HashMap<>();
    static final Map<String, ReferenceConfig<GenericService>> consumers = new HashMap<>();

    public static void main(String[] args) throws Exception {
        zookeeper = args[0];
        host = args[1];
        service = args[2];
        level = args[3];
        PrintStream out = System.out;
        System.setOut(System.err);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = in.readLine()) != null; ) {
                out.println(run(line.split(" ")));
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static String run(String[] words) {
        switch (words[0]) {
            case "provide" -> provide(words);
            case "stop" -> providers.remove(words[1]).destroy();
            case "restart" -> {
                consumers.values().forEach(r -> r.getScopeModel().getApplicationModel().getFrameworkModel().destroy());
                consumers.clear();
            }
            default -> {
                return call(words[1]);
            }
        }
        return "ok";
    }

    static Map<String, String> parse(String params) {
        Map<String, String> map = new HashMap<>();
        for (String param : params.split("&")) {
            String[] parts = param.split("=");
            map.put(parts[0], parts[1]);
        }
        return map;
    }

    /** Returns a new application. Only the first one of a process is told about changes of rules. */
    static DubboBootstrap application(String name) {
        ApplicationConfig application = new ApplicationConfig(name);
        application.setQosEnable(false);
        application.setEnableFileCache(false);
        application.setRegisterMode(level);
        RegistryConfig registry = new RegistryConfig("zookeeper://" + zookeeper + "?delay-notification=0");
        return DubboBootstrap.newInstance(new FrameworkModel()).application(application).registry(registry);
    }

    static void provide(String[] words) {
        String port = words[1];
        ProtocolConfig protocol = new ProtocolConfig("dubbo", Integer.parseInt(port));
        protocol.setHost(host);
        DubboBootstrap provider = application("shop").protocol(protocol);
        for (int n = 2; n < words.length; n++) {
            Map<String, String> params = parse(words[n]);
            ServiceConfig<GenericService> s = new ServiceConfig<>();
            s.setInterface(service);
            s.setRef((method, types, args) -> port);
            s.setVersion(params.remove("version"));
            s.setGroup(params.remove("group"));
            s.setTag(params.remove("dubbo.tag"));
            s.setWarmup(0);
            if (level.equals("interface")) {
                params.putIfAbsent("weight", "100"); // consumers ignore weights if their first provider has none
            }
            s.setParameters(params);
            provider.service(s);
        }
        providers.put(port, provider.start());
    }

    static String call(String params) {
        GenericService consumer = consumers.computeIfAbsent(params, key -> consume(parse(key))).get();
        TreeSet<String> ports = new TreeSet<>();
        try {
            for (int n = 0; n < 100; n++) {
                ports.add((String) consumer.$invoke("port", new String[0], new Object[0]));
            }
        } catch (RpcException e) {
            System.err.println(e.getMessage());
            return "";
        }
        return String.join(" ", ports);
    }

    static ReferenceConfig<GenericService> consume(Map<String, String> params) {
        ReferenceConfig<GenericService> r = new ReferenceConfig<>();
        r.setInterface(service);
        r.setGeneric("true");
        r.setVersion(params.get("version"));
        r.setGroup(params.get("group"));
        r.setTag(params.get("dubbo.tag"));
        r.setCheck(false);
        r.setScope("remote");
        r.setTimeout(20000);
        String step = level.equals("instance") ? "FORCE_APPLICATION" : "FORCE_INTERFACE";
        r.setParameters(new HashMap<>(Map.of("migration.step", step)));
        application("web").reference(r).start();
        return r;
    }
}
