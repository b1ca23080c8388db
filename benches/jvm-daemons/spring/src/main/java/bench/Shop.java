package bench;

import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** A small web application with JSON endpoints. */
@SpringBootApplication
@RestController
public class Shop {
  record Item(String name, List<Integer> sizes) {}

  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }

  @GetMapping({"/items/{name}", "/private/{name}"})
  Item item(@PathVariable String name) {
    return new Item(name, List.of(1, 2));
  }

  @PostMapping("/items")
  Item add(@RequestBody Item item) {
    return item;
  }
}
