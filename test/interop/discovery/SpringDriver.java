import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeSet;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.cloud.zookeeper.discovery.ZookeeperInstance;
import org.springframework.cloud.zookeeper.serviceregistry.ServiceInstanceRegistration;
import org.springframework.cloud.zookeeper.serviceregistry.ZookeeperRegistration;
import org.springframework.cloud.zookeeper.serviceregistry.ZookeeperServiceRegistry;
import org.springframework.context.ApplicationContext;
import reactor.core.publisher.Mono;

/**
 * Registers and chooses instances of the service "shop" with Spring Cloud Zookeeper. The argument is
 * the address of ZooKeeper.
 *
 * <pre>
 * provide PORT        registers an instance
 * status PORT STATUS  sets its status, as the actuator's endpoint does
 * stop PORT           removes it
 * call                answers with the ports that the load balancer chooses
 * </pre>
 */
@EnableAutoConfiguration
public class SpringDriver {
    static ApplicationContext context;
    static final Map<String, ZookeeperRegistration> instances = new HashMap<>();

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(System.err);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        try {
            context = new SpringApplicationBuilder(SpringDriver.class).web(WebApplicationType.NONE).run(
                "--spring.cloud.zookeeper.connect-string=" + args[0],
                "--spring.cloud.zookeeper.discovery.register=false",
                "--spring.cloud.loadbalancer.cache.enabled=false");
            for (String line; (line = in.readLine()) != null; ) {
                out.println(run(line.split(" ")));
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static String run(String[] words) {
        ZookeeperServiceRegistry registry = context.getBean(ZookeeperServiceRegistry.class);
        switch (words[0]) {
            case "provide" -> {
                instances.put(words[1], ServiceInstanceRegistration.builder().defaultUriSpec()
                    .name("shop").address("127.0.0.1").port(Integer.parseInt(words[1]))
                    .payload(new ZookeeperInstance("shop", "shop", new HashMap<>())).build());
                registry.register(instances.get(words[1]));
            }
            case "status" -> registry.setStatus(instances.get(words[1]), words[2]);
            case "stop" -> registry.deregister(instances.remove(words[1]));
            default -> {
                return call();
            }
        }
        return "ok";
    }

    static String call() {
        TreeSet<String> ports = new TreeSet<>();
        for (int n = 0; n < 20; n++) {
            var balancer = context.getBean(LoadBalancerClientFactory.class).getInstance("shop");
            ServiceInstance chosen = Mono.from(balancer.choose()).block().getServer();
            if (chosen != null) {
                ports.add(String.valueOf(chosen.getPort()));
            }
        }
        return String.join(" ", ports);
    }
}
