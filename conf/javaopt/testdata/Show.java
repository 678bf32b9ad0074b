// Show prints the system properties whose names begin with "p", in the order of their names.
public class Show {
    public static void main(String[] args) {
        for (String name : new java.util.TreeSet<>(System.getProperties().stringPropertyNames())) {
            if (name.matches("p\\d")) {
                System.out.print(name + "=" + System.getProperty(name) + ";");
            }
        }
    }
}
