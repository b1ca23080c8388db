package suture;

import static java.lang.invoke.MethodType.methodType;

import java.lang.invoke.CallSite;
import java.lang.invoke.ConstantCallSite;
import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandleInfo;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodHandles.Lookup;
import java.lang.invoke.MethodType;
import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.security.AccessController;
import java.security.PrivilegedAction;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.ResourceBundle;

/**
 * Links what a loaded class has no room or no rights for. A delta has a copy in each package that needs one.
 * The first argument of a link is its kind, as in {@code src/lower/bridges.rs}.
 */
final class Link extends ClassValue<MethodHandle> {
    private static final Lookup OWN = MethodHandles.lookup();
    private static final ReferenceQueue<Object> DEAD = new ReferenceQueue<>();

    private final String name;
    private final MethodType type;
    /** The companions' versions of an added method, each with its class as the first parameter. */
    private final MethodHandle[] added;
    /** Whether the JVM has chosen among the loaded methods already. */
    private final boolean isAmongAdded;

    private Link(String name, MethodType type, MethodHandle[] added, boolean isAmongAdded) {
        this.isAmongAdded = isAmongAdded;
        this.name = name;
        this.type = type;
        this.added = added;
    }

    static CallSite link(Lookup caller, String name, MethodType type, Object... how) throws Throwable {
        return new ConstantCallSite(MethodHandles.explicitCastArguments(new Step(name, type, how).take().asFixedArity(), type));
    }

    static MethodHandle target(String name, MethodType type, Object[] how) throws Throwable {
        switch ((String) how[0]) {
            case "access":
                return access(inside(load(how[1])), load(how[2]), (Integer) how[3], name, type);
            case "dispatch":
            case "override":
                MethodHandle[] added = new MethodHandle[how.length - 2];
                for (int i = 0; i < added.length; i++) {
                    Class<?> host = load(how[i + 2]);
                    added[i] = inside(host).findStatic(load(host.getName().concat((String) how[1])), name, type.changeParameterType(0, host));
                }
                Link choice = new Link(name, type, added, how[0].equals("override"));
                MethodHandle pick = own("pick", MethodHandle.class, Link.class, Object.class).bindTo(choice);
                return MethodHandles.foldArguments(MethodHandles.exactInvoker(type), pick);
            case "is":
            case "cast":
                Class<?>[] classes = new Class<?>[how.length - 1];
                for (int i = 0; i < classes.length; i++) {
                    classes[i] = load(how[i + 1]);
                }
                Class<?> result = how[0].equals("is") ? boolean.class : Object.class;
                return own((String) how[0], result, Class[].class, Object.class).bindTo(classes);
            case "get":
                MethodHandle initial = OWN.findStatic(load(how[1]), name.concat("$initial"), methodType(type.returnType(), load(how[3])));
                MethodHandle get = own("get", Object.class, Map.class, MethodHandle.class, Object.class);
                return MethodHandles.insertArguments(get, 0, table(how, Map.class), initial.asType(methodType(Object.class, Object.class)));
            case "put":
            case "start":
                return own((String) how[0], void.class, Map.class, Object.class, Object.class).bindTo(table(how, Map.class));
            case "message":
                String[] parts = ((String) how[1]).split("\1", -1);
                Map<String, String> messages = new HashMap<>();
                for (int i = 0; i + 2 < parts.length; i += 3) {
                    messages.put(parts[i] + " " + parts[i + 1], parts[i + 2]);
                }
                return own("message", String.class, Map.class, ResourceBundle.class, String.class).bindTo(messages);
            case "give":
                MethodHandle give = own("give", void.class, ThreadLocal.class, Object[].class);
                return give.bindTo(table(how, ThreadLocal.class)).asCollector(Object[].class, type.parameterCount());
            default:
                MethodHandle take = own("take", Object.class, ThreadLocal.class, int.class);
                return MethodHandles.insertArguments(take, 0, table(how, ThreadLocal.class), how[3]);
        }
    }

    private static MethodHandle access(Lookup in, Class<?> owner, int opcode, String name, MethodType type) throws ReflectiveOperationException {
        switch (opcode) {
            case 178: return in.findStaticGetter(owner, name, type.returnType());
            case 179: return in.findStaticSetter(owner, name, type.parameterType(0));
            case 180: return in.findGetter(owner, name, type.returnType());
            case 181: return in.findSetter(owner, name, type.parameterType(1));
            case 183: return in.findSpecial(owner, name, type.dropParameterTypes(0, 1), in.lookupClass());
            case 184: return in.findStatic(owner, name, type);
            case 187: return in.findConstructor(owner, type.changeReturnType(void.class));
            default: return in.findVirtual(owner, name, type.dropParameterTypes(0, 1));
        }
    }

    @Override
    protected MethodHandle computeValue(Class<?> receiver) {
        return new Step(null, null, new Object[] {this, receiver}).take();
    }

    /** Chooses as the JVM does: the nearest class that has the method, or else the most specific interface. */
    MethodHandle choose(Class<?> receiver) {
        for (Class<?> own = receiver; own != null; own = own.getSuperclass()) {
            MethodHandle found = declared(own);
            if (found != null) {
                return MethodHandles.explicitCastArguments(found.asFixedArity(), type);
            }
        }
        MethodHandle best = null;
        for (Class<?> own = receiver; own != null; own = own.getSuperclass()) {
            best = inInterfaces(own, best);
        }
        if (best == null) {
            throw new AbstractMethodError(receiver.getName() + "." + name);
        }
        return MethodHandles.explicitCastArguments(best.asFixedArity(), type);
    }

    private MethodHandle inInterfaces(Class<?> of, MethodHandle before) {
        MethodHandle best = before;
        for (Class<?> own : of.getInterfaces()) {
            MethodHandle found = declared(own);
            if (found != null && (best == null || best.type().parameterType(0).isAssignableFrom(own))) {
                best = found;
            }
            best = inInterfaces(own, best);
        }
        return best;
    }

    private MethodHandle declared(Class<?> own) {
        for (MethodHandle handle : added) {
            if (handle.type().parameterType(0) == own) {
                return handle;
            }
        }
        Method[] methods;
        try {
            methods = isAmongAdded ? new Method[0] : own.getDeclaredMethods();
        } catch (NoClassDefFoundError optional) {
            return resolved(own);
        }
        for (Method method : methods) {
            boolean overrides = (method.getModifiers() & (Modifier.STATIC | Modifier.PRIVATE | Modifier.ABSTRACT)) == 0
                && method.getName().equals(name)
                && methodType(method.getReturnType(), Object.class, method.getParameterTypes()).equals(type);
            if (overrides) {
                method.setAccessible(true);
                try {
                    return OWN.unreflect(method);
                } catch (IllegalAccessException denied) {
                    throw new LinkageError(method.toString(), denied);
                }
            }
        }
        return null;
    }

    /** Finds the method without loading the types of the other methods, which an absent library may have. */
    private MethodHandle resolved(Class<?> owner) {
        try {
            Lookup lookup = inside(owner);
            MethodHandle handle = lookup.findVirtual(owner, name, type.dropParameterTypes(0, 1));
            MethodHandleInfo found = lookup.revealDirect(handle);
            return found.getDeclaringClass() == owner && (found.getModifiers() & (Modifier.PRIVATE | Modifier.ABSTRACT)) == 0 ? handle : null;
        } catch (ReflectiveOperationException | IllegalArgumentException absent) {
            return null;
        }
    }

    private static Lookup inside(Class<?> host) throws ReflectiveOperationException {
        try {
            return (Lookup) MethodHandles.class.getMethod("privateLookupIn", Class.class, Lookup.class).invoke(null, host, OWN);
        } catch (NoSuchMethodException java8) {
            Constructor<Lookup> make = Lookup.class.getDeclaredConstructor(Class.class);
            make.setAccessible(true);
            return make.newInstance(host);
        }
    }

    private static Class<?> load(Object name) throws ClassNotFoundException {
        return Class.forName(((String) name).replace('/', '.'), false, Link.class.getClassLoader());
    }

    private static MethodHandle own(String name, Class<?> result, Class<?> first, Class<?>... others) throws ReflectiveOperationException {
        return OWN.findStatic(Link.class, name, methodType(result, first, others));
    }

    private static Object table(Object[] how, Class<?> type) throws Throwable {
        return OWN.findStaticGetter(load(how[1]), (String) how[2], type).invoke();
    }

    static MethodHandle pick(Link method, Object receiver) {
        return method.get(receiver.getClass());
    }

    static boolean is(Class<?>[] classes, Object object) {
        for (Class<?> own : classes) {
            if (own.isInstance(object)) {
                return true;
            }
        }
        return false;
    }

    static Object cast(Class<?>[] classes, Object object) {
        return is(classes, object) ? object : classes[0].cast(object);
    }

    /** In a table, the table itself stands for null. */
    static Object get(Map<Key, Object> table, MethodHandle initial, Object object) throws Throwable {
        Object value = table.get(new Query(object));
        if (value == null) {
            start(table, object, (Object) initial.invokeExact(object));
            value = table.get(new Query(object));
        }
        return value == table ? null : value;
    }

    static void put(Map<Key, Object> table, Object object, Object value) {
        table.put(key(table, object), value == null ? table : value);
    }

    static void start(Map<Key, Object> table, Object object, Object value) {
        table.putIfAbsent(key(table, object), value == null ? table : value);
    }

    private static Key key(Map<Key, Object> table, Object object) {
        for (Reference<?> key = DEAD.poll(); key != null; key = DEAD.poll()) {
            ((Key) key).table.remove(key);
        }
        return new Key(object, table);
    }

    /** A translation that has the key stays. */
    static String message(Map<String, String> messages, ResourceBundle bundle, String key) {
        String own = messages.get(bundle.getBaseBundleName() + " " + key);
        return own != null && (Locale.ROOT.equals(bundle.getLocale()) || !bundle.containsKey(key)) ? own : bundle.getString(key);
    }

    static void give(ThreadLocal<Object[]> pending, Object[] arguments) {
        pending.set(arguments);
    }

    static Object take(ThreadLocal<Object[]> pending, int index) {
        return pending.get()[index];
    }

    /** Makes a link, or without a name chooses a method. A security manager doesn't ask for the rights of the callers. */
    static final class Step implements PrivilegedAction<MethodHandle> {
        final String name;
        final MethodType type;
        final Object[] how;

        Step(String name, MethodType type, Object[] how) {
            this.name = name;
            this.type = type;
            this.how = how;
        }

        MethodHandle take() {
            return System.getSecurityManager() == null ? run() : AccessController.doPrivileged(this);
        }

        @Override
        public MethodHandle run() {
            try {
                return name == null ? ((Link) how[0]).choose((Class<?>) how[1]) : target(name, type, how);
            } catch (RuntimeException | Error unchecked) {
                throw unchecked;
            } catch (Throwable checked) {
                throw new BootstrapMethodError(checked);
            }
        }
    }

    /** Finds the key of an object. Unlike a reference, it costs compiled code no memory. */
    static final class Query {
        final Object object;

        Query(Object object) {
            this.object = java.util.Objects.requireNonNull(object);
        }

        @Override
        public int hashCode() {
            return System.identityHashCode(object);
        }

        @Override
        public boolean equals(Object key) {
            return ((Reference<?>) key).get() == object;
        }
    }

    /** An object by its identity. Keys of copies of this class are equal too. */
    static final class Key extends WeakReference<Object> {
        final int hash;
        final Map<Key, Object> table;

        Key(Object object, Map<Key, Object> table) {
            super(object, DEAD);
            this.hash = System.identityHashCode(java.util.Objects.requireNonNull(object));
            this.table = table;
        }

        @Override
        public int hashCode() {
            return hash;
        }

        @Override
        public boolean equals(Object other) {
            Object own = get();
            return other == this || own != null && own == ((Reference<?>) other).get();
        }
    }
}
